"""Folders that are backed up by themselves.

Begin with `scheduler`, which runs beside the node and starts a process of `run` for each folder that is due.

May use, of the packages beside it: `copies`, `files`, `home`, `keystore`, `publications`, `snapshots`.
"""
