"""The second stage of a backup: find out how the files differ from the catalog, and decide what to store.

`detector` compares a batch of files, `plan` decides what to do with each, and `backlog` combines the changes of several
batches. `additions` finds what has changed in the catalog itself, and `findings` records which files belong in the
snapshot.
"""
