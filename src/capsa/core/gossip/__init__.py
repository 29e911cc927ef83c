"""Gossip: how the signed `values` that all members know reach every node (`sync`).

May use, of the packages beside it: `catalog`, `members`.
"""
