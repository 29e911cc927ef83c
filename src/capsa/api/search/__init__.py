"""Search stored files by name, type, date and size (`find`), and report their storage use (`usage`).

May use, of the packages beside it: `catalog`, `copies`, `home`, `members`, `publications`, `snapshots`, `targets`.
"""
