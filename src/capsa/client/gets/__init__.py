"""Get files and folders: from `blocks` to files on the disk. Begin with `reader` for a file, `restore` for a folder.

Both write a `target_file`; a restore works in a `target_tree`, and makes many files durable by `group_commit`.

May use, of the packages beside it: `catalog`, `files`, `puts`.
"""
