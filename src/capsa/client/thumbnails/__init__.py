"""Stored thumbnails of photos. Each device has an index of them, which `writer` updates and `index` reads.

`foreign` marks content that was copied from other members.
"""
