"""What a person does with a mouse, where a command line has options: these modules make the choices for the page.

Folders are downloaded as `archives`, and come back from `bin_rows`. One of the `local_folders` gets `backups`, for
which the node may need the `passphrase`. `preferences` are the settings that the page shows. `space` measures the
local copy and the disks of targets.

May use, of the packages beside it: `backup`, `copies`, `files`, `health`, `home`, `keystore`, `members`,
`publications`, `restore`, `snapshots`.
"""
