"""Packs: `writer` stores files in them, with the `index` of what is there already, and an `outbox` for full ones.

`survey` finds those that are mostly dead, and `compactor` moves what lives in them. `conflicts` resolves what other
computers did with those versions meanwhile.

May use, of the packages beside it: `bin`, `catalog`, `copies`, `files`, `needs`, `puts`, `snapshots`.
"""
