"""Listings are immutable trees of file versions, such as the contents of a snapshot or of a published folder.

`patch` writes a listing incrementally from its predecessor, which is the last stage of a backup. `snapshots` and
`publications` find the existing listings, and `pages` reads many listings together.
"""
