"""The second stage: find out how the files differ from the catalog, and decide what to store.

`detector` compares a batch, `plan` decides, and the `backlog` gathers scattered changes. `additions` finds what has
changed in the catalog itself, and `findings` notes what a snapshot is to show.

May use, of the packages beside it: `catalog`, `claim`, `commit`, `encode`, `scan`.
"""
