"""Block storage: the `BlockStore` interface (`base`), the store of `segments` on a `disk`, and its `wrappers`.

A write passes `commit`, the `log` and the `index`; a read the `tables` and the `reader`. `compaction` and `scrub` run
beside them, and `recovery` opens a store. `bucket` keeps the segments in an object store instead, and `targets`
uses that for disks and buckets that are not always there.

`health_records` stores the small files from which the health status takes its warnings.
"""
