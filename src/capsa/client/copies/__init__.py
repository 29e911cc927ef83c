"""Copies of the owner's files.

`counts` is quick, and asks the home's node; `verification` has the members prove all blocks. `replication` checks that
one claim can take the place of another. `targets` has the node update the disks and buckets that this home writes.

May use, of the packages beside it: `catalog`, `files`.
"""
