"""A node's store: the format of `segments`, and what is deleted, compacted, scrubbed or refused.

May use, of the packages beside it: `members`, `text`.
"""
