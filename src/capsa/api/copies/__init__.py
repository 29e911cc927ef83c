"""Copies: who holds them, verify and repair them, offload files, evict owners, leave the network."""
