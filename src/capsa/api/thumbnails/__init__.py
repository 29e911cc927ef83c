"""Small pictures of photos. An `update` stores them ahead, in a process that the `scheduler` starts beside the page.

The `viewer` finds them, or makes one for the home's `cache`. Only the `decoder` imports Pillow; it runs in a process of
its own, which a `renderer` drives. The `policy` says which photos may be decoded.

May use, of the packages beside it: `catalog`, `files`, `home`, `publications`, `snapshots`.
"""
