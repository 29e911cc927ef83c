"""Spread signed membership statements, node records and catalog heads to all nodes.

`gossiper` exchanges the values. The other modules act on particular kinds: `features` on the feature flags of
nodes, `rotation` on changes of the network secret, `succession` on changes of leader, `publications` on published
folders, and `quorum` on the catalog heads that a majority of the owner's hosts must have.
"""
