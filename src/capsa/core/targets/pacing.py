"""Decide how soon a running node updates a target again, if no command asks for it."""

from __future__ import annotations

from typing import Final

REST_SECONDS_MIN: Final = 15.0
REST_SECONDS_MAX: Final = 600.0
"""The longest pause between automatic updates of a target.

It applies after a failed update, and after every update of a bucket, whose requests cost money.
"""


def next_update_pause(rest_s: float, idle_s: float) -> float:
    """Return the pause, in seconds, that follows the automatic update of a target disk that begins now.

    `rest_s` is the length of the last pause, which ended `idle_s` seconds ago. A single change reaches the disk within
    seconds. While changes keep coming, the pauses grow exponentially, because each update writes a state file and
    several small objects.
    """
    return REST_SECONDS_MIN if idle_s >= REST_SECONDS_MAX else min(2 * rest_s, REST_SECONDS_MAX)
