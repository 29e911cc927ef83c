"""Compaction: `survey` finds the packs that are mostly unused, and `compactor` moves their live data to new packs.

`conflicts` resolves what other computers did with those versions meanwhile. `estimate` updates a survey for `du`.
"""
