"""Backup jobs: the saved settings of the scheduled backups, one `[[keep]]` table in `capsa.toml` for each.

`editing` changes this computer's jobs, and `retention` previews which snapshots a new job would forget. `runs` and
`status` record the results. `listing` stores the jobs in the network, and lists those of all the owner's computers.

The other modules take over from a lost computer. `resume` restores a folder and continues its job, `restore_plan`
chooses these folders, `restored` records the finished ones, and `targets` continues or forgets that computer's targets.
"""
