"""Thumbnails: which `pictures` get one and what one is, and the `references` by which readers find them."""
