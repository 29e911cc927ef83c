"""The bin: `listing` finds removed versions and their blocks, `restorer` claims and records them again.

`rewind` does so for all that the catalog had at an earlier time.

May use, of the packages beside it: `catalog`, `copies`, `files`, `puts`.
"""
