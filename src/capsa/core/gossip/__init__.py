"""Gossip: how the signed `values` that all members know reach every node (`sync`)."""
