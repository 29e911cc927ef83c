"""Operations for the web UI, which choose defaults where the command line has options.

`archives` downloads folders as ZIP files, and `bin_rows` lists and restores the bin. `local_folders` browses this
computer's disk, and `backups` schedules backups, for which `passphrase` gives the node access to the keys.
`preferences` has the editable settings. `space` measures the local copy and the disks of targets, `deletions`
frees space once the user has confirmed what is lost, and `exclusions` leaves large files out of a backup.
`joining` moves this computer into a friend's network, by starting the `join_process`.
"""
