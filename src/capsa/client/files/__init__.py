"""What puts and gets share (`blocks` of a version, `media` types, `disk_paths`, the `mount_table`), and `moves`.

May use, of the packages beside it: `catalog`, `copies`, `puts`.
"""
