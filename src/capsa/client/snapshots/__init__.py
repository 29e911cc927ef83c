"""Make and forget snapshots of an owner's folders. Begin with `maker`.

- `draft` writes a snapshot's file tree, and `recorder` stores the snapshot's record in the catalog.
- `forget` frees the data that only forgotten snapshots use, and `earlier_versions` removes it from the history.
- `rewind` and `revival` restore the files and snapshots of an earlier catalog, and `added_files` finds newer files.
- `renewal` claims needed data again whose claims were lost or released.
- `settings` stores each computer's schedule in the catalog.
- `checkpoints` records which backups of a watched folder have finished between snapshots.
"""
