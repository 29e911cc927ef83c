"""Test restores (drills): `trial` simulates a recovery, over a `link` that fetches only from other computers.

May use, of the packages beside it: `catalog`, `copies`, `gets`, `listings`, `needs`, `scan`.
"""
