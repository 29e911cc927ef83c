"""Decide how soon a running node updates a target again, if no command asks for it."""

from __future__ import annotations

from typing import Final

REST_SECONDS_MIN: Final = 15.0
REST_SECONDS_MAX: Final = 600.0
"""The rest after a failed update, and after every update of a bucket, whose requests cost money."""


def next_rest(rest_s: float, idle_s: float) -> float:
    """Return the seconds for which a disk rests after the update that the node begins now.

    `rest_s` is the length of the last rest, which ended `idle_s` seconds ago. A single change reaches the disk within
    seconds. While changes keep coming, the rests grow (exponential backoff), because each update writes a state and
    several small objects.
    """
    return REST_SECONDS_MIN if idle_s >= REST_SECONDS_MAX else min(2 * rest_s, REST_SECONDS_MAX)
