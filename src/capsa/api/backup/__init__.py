"""Backups: their options, the jobs that repeat them, and each run. `capsa.api.schedule` starts the jobs that are due.

A backup passes through these modules, in this order:

1. `command` is the entry point of `capsa backup`. It turns the `arguments` into a `request`.
2. `run` takes the folder's lock, runs the user's `hooks`, and opens the `sources`.
3. `pipeline` connects the `stages`, which store the changed files, and makes the snapshot.
4. `targets` copies the result to the targets.

`jobs` manages the saved settings of scheduled backups. Three modules are safeguards: `ownership` keeps two folders from
sharing a stored path, `overlaps` keeps backups out of the folders that programs write to, and `mass_changes` notices
when many files are deleted or changed. `history_import` imports older states of a folder, `progress` reports to other
processes, and `target_bins` empties the bin of a target.
"""
