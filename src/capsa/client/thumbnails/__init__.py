"""Thumbnails in the network: each device lists those of its photos in an `index`, which its `writer` keeps.

`foreign` marks content that was copied from other members.

May use, of the packages beside it: `catalog`, `commit`, `listings`.
"""
