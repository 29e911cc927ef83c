"""Restore a backup to the disk (`run`) or to a tar stream (`tar`).

- `plan` prepares both, using `choice` to select the snapshot and `places` to find the destination.
- `comparison` compares the backup with the disk, and finds the files that can be deleted there.
- `saved_files` backs up the files that a restore replaces.
- `visits` waits for holders that are offline.
- `removed_files` restores files from the bin.
"""
