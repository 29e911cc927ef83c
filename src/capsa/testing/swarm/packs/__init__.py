"""The packs workload: an owner's devices store related files in packs, and compact packs that are mostly unused.

They also rename, remove, restore and share files, make and forget snapshots, and empty bins. Commands are killed at
arbitrary messages, deduplication indexes are deleted, corrupted or outdated, and machines suffer the faults of the
`snapshots` workload.

These modules check the invariants:

- `model`, after each command: a version, in the catalog or in a snapshot, can be read from the packs that its own claim
  lists. It keeps its id and its place in the history, and has no fewer copies after compaction.
- `actions`: a file that was removed a moment ago can be restored from the bin.
- `simulation`, at the end, with empty bins: each device finds and reads all versions, snapshots and shared caps that no
  command has removed. Nothing else stays claimed.
"""
