"""Block storage: the `BlockStore` interface (`base`), its log-structured implementation, and wrappers around it.

The store in `segments` appends records to segment files on a `disk`, and finds them through an SQLite index. A write
passes through `commit`, `log` and `index`, and a read through `tables` and `reader`. `compaction` and `scrub` run in
the background, and `recovery` repairs a store when it is opened. `bucket` keeps the segments in an object store
instead. `targets` builds on that for backup disks and buckets, which are not always connected.

Blocking work runs on lanes (`Lane`), each of which is a worker thread that runs its jobs in order. All writes happen on
the disk lane. Callers' reads use the read lane, and the reads of compaction and scrubbing use the care lane. A record
is live while the index points to it.

`health_records` stores the small files from which the health status takes its warnings.
"""
