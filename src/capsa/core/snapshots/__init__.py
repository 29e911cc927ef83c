"""Snapshots: what an owner's catalog was at one moment.

`moments` reads the times that people write, `when` finds the snapshot that they mean, and `rules` says which to keep.
`differences` compares two moments.
"""
