"""What describes a backup: its `settings`, its `history`, and the `records` of both for the owner's other computers.

`capsa.core.schedule` decides when a backup is due.
"""
