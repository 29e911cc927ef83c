"""Restore a backup to the disk (`run`), or as a `tar` stream.

Both follow a `plan`, which makes a `choice` among the snapshots, and finds the `places`. `comparison` looks at what is
on the disk, `deletions` finds what can be deleted there, `saved_files` stores what is replaced, and `visits` waits for
holders that are offline. `removed_files` come from the bin.

May use, of the packages beside it: `copies`, `files`, `home`, `snapshots`, `targets`.
"""
