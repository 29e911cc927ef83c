"""Copies of the owner's files.

`counts` asks the home's node, `proofs` asks the members for all blocks of a file, and `verification` adds up what is
missing or damaged. `offload` frees this home of its own copy.
"""
