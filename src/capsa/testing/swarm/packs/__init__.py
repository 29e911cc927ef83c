"""The workload of packs: an owner's devices store related files in them, and rewrite those that are mostly dead.

They also rename, remove, restore and share files, make and forget snapshots, and empty bins. Commands die at any of
their messages; indexes of pieces are deleted, garbled or outdated; machines have the troubles of `snapshots`.

What must hold, and where it is checked:

- `book`, after each command: a version, in the catalog or in a snapshot, can be read from the packs that its own claim
  lists. It keeps its id and its place in the history, and has no fewer copies after a rewrite.
- `acts`: a file that was removed a moment ago comes back from the bin.
- `life`, in the end, with empty bins: each device finds and reads all versions, snapshots and shared caps that no
  command has ended. Nothing else stays claimed.
"""
