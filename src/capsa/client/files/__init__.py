"""What puts and gets share: the `blocks` of a version, `media` types, `disk_paths`, and the `mount_table`.

May use, of the packages beside it: none.
"""
