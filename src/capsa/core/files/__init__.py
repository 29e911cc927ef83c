"""Files as blocks: `chunks`, the `pages` and `tree` above them, `caps`, and the rules for `names`.

May use, of the packages beside it: `text`.
"""
