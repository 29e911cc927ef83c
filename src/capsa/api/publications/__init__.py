"""What other members may read: published `folders`, and their `renewal` after each change.

May use, of the packages beside it: `home`, `snapshots`.
"""
