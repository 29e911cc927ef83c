"""Snapshots: what an owner's catalog was at one moment.

A snapshot is a `record` and a `listing`. `runs` and `exclusions` describe the backup that made it. `moments` parses the
times that people write, `selector` finds the snapshot that they mean, `rules` says which to keep, `lineage` orders
those of replaced computers, and `differences` compares two.
"""
