"""The names of a store's segment files."""

from __future__ import annotations

from capsa.stores.log import segment_name

SEGMENTS = "store/segments"


def segment(number: int) -> str:
    return segment_name(SEGMENTS, number)
