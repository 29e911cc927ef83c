"""Folders that are kept by themselves: `keeper` runs beside the node, and a process of `rounds` stores what is new."""
