"""Copies of the owner's files.

`counts` is quick, and asks the home's node; `verification` has the members prove all blocks. `offload` frees this home
of its own copy. `unclaimed` saves versions whose claims were lost.

May use, of the packages beside it: `catalog`, `files`.
"""
