"""The formats and pure decisions of a block store in an S3 bucket. `capsa.stores.bucket` does the I/O.

`objects` defines the stored objects, `writers` decides which process may write, and `budget` limits the cost of
scrubbing and compaction. `network_state` stores the members and catalog heads, for a recovery from the bucket alone.
`credential_files` parses access keys.
"""
