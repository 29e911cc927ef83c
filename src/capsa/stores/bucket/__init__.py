"""The segment store in a bucket (`store`). `base` is the interface to an object store, and `s3` the real one.

A write lands in the `spool`, and the `uploader` makes an object of each segment; the `table` remembers it. A read asks
for `ranges`. The `listing` finds what came or went; `inspection` and `compaction` are the `upkeep`. All pass through
`requests`, and the `lease` keeps a second writer away. A missing marker triggers the `alarm`, which holds back all
confirmations until the next listing. No lane ever waits for the network. `network_state` keeps the members
and heads beside the store.
"""
