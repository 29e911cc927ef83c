"""Gossip: how the signed `values` that all members know reach every node (`sync`).

`quorum` decides how many of an owner's hosts must have a catalog head, if the owner requires a majority.
"""
