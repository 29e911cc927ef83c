"""Snapshots: `create` them, get a `listing`, `forget` them, and read or compare files as of a `point_in_time`.

May use, of the packages beside it: `home`.
"""
