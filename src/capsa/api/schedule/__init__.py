"""Folders that are backed up by themselves.

Begin with `scheduler`, which starts a process of `run` for each folder that is due; `supervisor` runs it beside the
node. `folders` changes the schedule, `backups` stores it in the network, and `resume` takes it over on a new
computer. `restore_plan` chooses the folders to restore there, and `restored` remembers those that are back.
`targets` continues with the targets of a lost computer, or forgets them.

May use, of the packages beside it: `backup`, `copies`, `files`, `home`, `keystore`, `publications`, `restore`,
`snapshots`, `targets`, `thumbnails`.
"""
