"""Search: `find` files by name, type, date and size, and add up their `usage`.

May use, of the packages beside it: `catalog`, `copies`, `home`, `members`, `publications`, `snapshots`, `targets`.
"""
