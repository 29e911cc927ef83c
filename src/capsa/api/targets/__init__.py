"""Targets: folders and buckets with a complete copy of this computer's files. `addresses` reads what people type,
`listing` says how the targets are, and `tasks` adds, updates, imports and removes them; `space` makes room on a
full one. `recovery` recovers from a target, and `other_stores` from the data directory or the bucket of a node
that is gone. `records` lists the targets of the owner's other computers. `inheritance` finds out what a target needs
of revoked computers. `disks` has what concerns only disks: the choice of parity, bad sectors, and FAT32.

May use, of the packages beside it: `home`.
"""
