"""Read the owner's catalog: `current` finds its heads, and `contents` reads its trees.

`capsa.client.commit` writes it.
"""
