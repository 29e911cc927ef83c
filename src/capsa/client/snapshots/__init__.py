"""Make and forget snapshots of an owner's folders.

Begin with `maker`. It writes a `draft`, and has `recorder` put the snapshot's file into the catalog. `forget` frees
what only forgotten snapshots show, and `earlier_versions` thins out the catalog's history with them. `rewind` and
`revival` bring back the files and snapshots of an earlier catalog, `added_files` finds the files that it lacked, and
`renewal` claims needed data again.
`settings` keeps a computer's schedule in a file of the same kind. Watched folders have `checkpoints` between snapshots.

May use, of the packages beside it: `bin`, `catalog`, `claim`, `commit`, `copies`, `encode`, `files`, `listings`,
`needs`, `puts`, `scan`.
"""
