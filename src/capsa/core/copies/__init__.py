"""Copies: where they belong (`placement`), how many there should be, and which ones count (`repair`, `proofs`)."""
