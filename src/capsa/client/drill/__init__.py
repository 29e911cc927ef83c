"""A drill: the `trial` of a recovery, over a `link` that asks only the other members.

May use, of the packages beside it: `catalog`, `copies`, `gets`, `listings`, `needs`, `scan`.
"""
