"""Spread signed membership statements, node records and catalog heads to all nodes.

`gossiper` exchanges the values. The other modules act on particular kinds: `features` on the feature flags of
nodes, `rotation` on changes of the network secret, `succession` on changes of leader, and `publications` on
published folders.
"""
