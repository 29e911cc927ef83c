"""Listings are frozen trees of versions. `patch` writes one from the one before, the last stage of a backup.

`snapshots` and `publications` find those that exist, and `pages` reads many together.

May use, of the packages beside it: `catalog`, `commit`, `copies`, `files`.
"""
