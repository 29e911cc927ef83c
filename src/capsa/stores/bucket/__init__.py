"""A block store that keeps its segments as objects in a bucket (`store`).

`base` is the interface to an object store, and `s3` implements it. Every call to the bucket passes through `requests`,
with the deadlines of `pacing`. No worker thread ever waits for the network.

- Writing: records are first written to segment files on the local disk (`spool`). `uploader` turns each segment into an
  object, and `table` records the object's name and summary.
- Reading: `ranges` downloads byte ranges of objects.
- Maintenance: `listing` finds objects that have appeared or disappeared, `inspection` verifies objects, and
  `compaction` frees unused space. `upkeep` holds the code that the last two share.
- Locking: `lease` keeps a second writer away with a marker object. If the marker disappears, it holds back all
  confirmations until the bucket has been listed again.

`network_state` stores the membership and the catalog heads in the same bucket.
"""
