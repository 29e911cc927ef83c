"""The formats and pure decisions of a node's block store. `capsa.stores` and `capsa.node.store` do the I/O.

`segments` is the format of its files. `collection` and `former_members` decide what is deleted, `compaction` and
`scrub` what is rewritten or read again, `owner_limits` and `free_space` what is refused.
"""
