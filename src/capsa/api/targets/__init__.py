"""Manage targets: the disks, servers and buckets that hold a complete copy of this computer's files.

- `addresses` parses the locations that users type.
- `listing` reports the state of this computer's targets, and `records` lists those of the owner's other computers.
- `tasks` adds, updates, imports and removes targets, and `space` frees space on a full target.
- `outcomes` words the result of an update, with its warnings and advice.
- `recovery` recovers from a target, and `other_stores` from the data directory or bucket of a node that is gone.
- `inheritance` determines which data of revoked computers a target needs.
- `disks` handles parity, bad sectors and FAT32.
"""
