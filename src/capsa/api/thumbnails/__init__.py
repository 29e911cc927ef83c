"""Create, store and serve thumbnails of photos.

`update` stores thumbnails in advance, in a process that `scheduler` starts for the web UI. `viewer` finds a stored
thumbnail, or renders it on demand and saves it in `cache`. Only `decoder` imports Pillow; it runs in a separate
process, which `renderer` controls. `policy` decides which photos may be decoded.
"""
