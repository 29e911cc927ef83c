"""Copies: keep every block at the number of copies that its claim asks for. `replication` builds the parts."""
