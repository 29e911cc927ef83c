"""Writes of programs, one file at a time and many at once.

`intake` encrypts the bytes as they arrive, and makes a new version of them. The `queue` gathers the changes that arrive
during a commit, and `group` records them with one head.

May use, of the packages beside it: `catalog`, `files`, `puts`.
"""
