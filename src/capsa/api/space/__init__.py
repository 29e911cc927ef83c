"""Disk space: what takes it, and how it is freed.

`survey` sorts the stored versions by why they are kept. `report` adds the bins, the local copies and other members'
data, and ranks them. `reclamation` removes what the owner chooses.
"""
