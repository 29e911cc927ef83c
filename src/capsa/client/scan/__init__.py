"""The first stage of a backup: find the files of a folder.

`walk` lists them as `jobs`, within the `mounts` and without the `exclusions`. `scanner` keeps those whose statuses have
changed since the last backup. `sources` opens and reads them.

May use, of the packages beside it: `copies`, `files`.
"""
