"""What other members may read: published `folders`, their `renewal` after each change, and `sharing` by a cap.

May use, of the packages beside it: `catalog`, `home`, `snapshots`.
"""
