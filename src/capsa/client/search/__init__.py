"""Search stored files by name: `index` keeps a local index of all paths, and `resolver` looks up the hits.

May use, of the packages beside it: `bin`, `catalog`, `copies`, `files`, `listings`.
"""
