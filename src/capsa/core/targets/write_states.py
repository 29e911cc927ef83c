"""Thin out the state files (manifests) that pile up on a backup target when programs write by S3 or WebDAV.

This frees their space without waiting for garbage collection.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from capsa.core.targets.deletion import SPARE_STATES
from capsa.core.targets.layout import StateName

_KEPT_EVERY_SECONDS: Final = 3600


def replaced_write_states(states: Sequence[StateName]) -> list[StateName]:
    """Select which of a backup target's state files (manifests), given oldest first, can be deleted.

    The newest two and the last of each hour are kept.

    Each commit of a program's writes adds a state that lists all claim parts, so keeping these until the next
    collection would take space that grows with the square of the number of writes.
    """
    pairs = [*pairwise(states)][: max(0, len(states) - SPARE_STATES)]
    return [one for one, after in pairs if one.time // _KEPT_EVERY_SECONDS == after.time // _KEPT_EVERY_SECONDS]
