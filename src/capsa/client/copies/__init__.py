"""Count and verify the copies of the owner's files.

`counts` is quick, and asks the local node; `verification` has the members prove all blocks. `replication` checks that
one claim can replace another. `targets` has the node update this computer's disks and buckets.
"""
