"""The bin: `listing` finds removed versions and their blocks, `restorer` claims and records them again.

May use, of the packages beside it: `catalog`, `claim`, `commit`, `files`, `scan`.
"""
