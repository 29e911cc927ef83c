"""Targets: folders and buckets with a complete copy of this computer's files. `addresses` reads what people type,
`listing` says how the targets are, and `tasks` adds, updates, imports and removes them.

May use, of the packages beside it: `home`.
"""
