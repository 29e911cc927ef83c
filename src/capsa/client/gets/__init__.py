"""Get files and folders: from `blocks` to files on the disk. Begin with `reader` for a file, `restore` for a folder.

Both write a `target_file`. A restore follows an `order`, and writes one `batch` after the other into a `target_tree`.

May use, of the packages beside it: `catalog`, `claim`, `files`, `scan`.
"""
