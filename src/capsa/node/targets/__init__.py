"""The node's work on backup targets: disks, shares and buckets that hold a full copy of this computer's files.

Begin with `keeper`, which owns all tasks, and updates a disk when it is plugged in. On a target, each computer has a
block store under its own *prefix*, and writes *states*: manifest files that list its catalog heads and claim parts.

- `registry` stores the list of targets, `locations` records their contents, and `connection` gives access to one.
- `update` copies data to a target, and `stream` writes a backup's blocks as they arrive. `writes` makes the writes of
  programs durable on a target while the network has no other node.
- `other_servers` finds out what the owner's other servers have written, which a server's targets get too.
- `collection` deletes data from a target, and `eviction` deletes the local copies of data that targets have.
- `recovery` imports the owner's data from a target, and `seeding` another member's data. `other_stores` recovers from
  the data directory or the bucket of a node that is gone.
- `recovered` records which computers' data was recovered, and `borrowed` keeps new data independent of that data.
- `observations` keeps a target's faults until they have ended, and `unreadable` replaces objects that cannot be read.
- `parity_records` records bad sectors, and `parity_upkeep` rewrites corrected files and adds missing parity.
"""
