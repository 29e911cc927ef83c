"""Copies: who holds them, verify and repair them, offload files, evict owners, leave the network.

May use, of the packages beside it: `catalog`, `files`, `home`, `members`, `publications`, `snapshots`, `targets`.
"""
