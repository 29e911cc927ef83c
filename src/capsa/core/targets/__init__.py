"""The formats and pure decisions of targets: disks, servers and buckets with an encrypted copy of a computer's files.

- `layout` names the files on a target. `state` defines the state file that ends each update, and makes it recoverable.
- `deletion` decides what may be deleted, and `write_states` thins the state files that S3 and WebDAV writes leave.
- `pacing` decides how often a node updates a target. `removals` finds other computers' removals that a target needs.
- `update_plan` decides what follows the copying: another attempt, garbage collection, or a report of failure.
- `record` tells the owner's other computers which targets a computer uses.
- `sidecars` is the format of parity, `raid6` is its arithmetic, and `corrections` counts the corrected bad sectors.
- `typed_places`, `sftp_location` and `rclone_location` parse locations, and `restic_location` translates restic's.
- `skipped` reports unusable files.
"""
