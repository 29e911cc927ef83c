"""The node's work on targets. Begin with `keeper`, which owns all tasks and catches up when a disk is plugged in.

The `registry` has what is known of each target, and a `connection` is the way to one. `update` copies to it, `collection`
deletes from it, and `eviction` frees the home's disk of what it has. `recovery` takes in the owner's data from it, and
`seeding` another member's. `other_stores` recovers from the data directory or the bucket of a node that is gone.
`writes` lets a target hold the writes of programs while the network has no other node. `locations` records what
each target has. `recovered` knows whose data a recovery has brought, and `borrowed` keeps new data independent of it.
`stream` writes the blocks of a backup to the targets as they arrive. `parity_records` remembers their bad sectors.
`parity_upkeep` rewrites the files that parity has corrected, and adds missing parity.

May use, of the packages beside it: `blocks`, `copies`, `members`, `state`.
"""
