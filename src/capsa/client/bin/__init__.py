"""The bin: `listing` finds removed versions and their blocks, `restorer` claims and records them again.

`shares` finds the removed versions that had been shared.
"""
