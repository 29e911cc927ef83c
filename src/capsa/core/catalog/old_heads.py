"""Decide which earlier heads a holder keeps, and which it hands out: they open catalogs whose pages are in its bin.

Only the time of arrival counts, by the holder's clock. A head's number and time are its signer's, who may be a thief.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise, zip_longest
from typing import Final

from capsa.core.catalog.heads import Chain, Head
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX

OLD_HEADS_SIZE_MAX: Final = 16 * 1024 * 1024
"""Bytes that are kept of one owner. Beyond them new heads are left out, so that a flood pushes out no old one."""
CHARGE_MIN: Final = 1024
"""What the smallest head counts for, which bounds their number."""
TOLD_MAX: Final = 8
"""Heads of one device in an answer: the pages of the newest may not have left its computer."""
_ANSWER_SIZE_MAX: Final = 512 * 1024
_STEPS: Final = ((3600, 1), (86400, 60), (30 * 86400, 3600), (math.inf, 86400))
"""Up to each age, the seconds of which the last head is kept."""


def thin(arrivals: Sequence[int], *, now: float, ripe: float) -> list[int]:
    """Return which heads of one device go, given the ascending Unix times at which they arrived.

    The newest stays. Another goes if it was replaced at `ripe` or before, since the bin has given up its pages, or if
    the next one came in the same minute, hour or day, depending on its age.
    """

    def goes(arrived: int, replaced: int) -> bool:
        step = next(step for age, step in _STEPS if now - replaced < age)
        return replaced <= ripe or arrived // step == replaced // step

    return [arrived for arrived, replaced in pairwise(arrivals) if goes(arrived, replaced)]


def by_device(heads: Iterable[Head]) -> list[list[Head]]:
    """Return the highest few heads of each device, the highest first."""
    chains: dict[Chain, list[Head]] = {}
    for head in sorted(set(heads), key=lambda head: (head.sequence, head.digest), reverse=True):
        chains.setdefault(head.chain, []).append(head)
    return [chain[:TOLD_MAX] for chain in chains.values()]


def find_forgotten(
    old: Sequence[Head], current: Iterable[Head], added: Mapping[NodeId, int], *, before: float, ripe: float
) -> list[NodeId]:
    """Return the devices that have changed their catalog since a Unix time, and whose earlier one is not in `old`.

    A device without an old head may have stored nothing until then. That is ruled out if another old head has seen one
    of its heads. It is unknown if the device was `added` before that time, and the heads of that time are `ripe`.
    """
    known = {head.device for head in old}
    expected = {seen.device for head in old for seen in head.seen}
    if before <= ripe:
        expected.update(device for device, time in added.items() if time < before)
    return [head.device for head in current if head.created >= before and head.device in expected - known]


def find_replaced(old: Iterable[Head], later: Iterable[Head]) -> list[Head]:
    """Return each device's highest `old` head, if one of the `later` heads of that device is higher."""
    sequences = {heads[0].device: heads[0].sequence for heads in by_device(later)}
    return [heads[0] for heads in by_device(old) if sequences.get(heads[0].device, 0) > heads[0].sequence]


def fitting(devices: Iterable[Sequence[bytes]]) -> tuple[bytes, ...]:
    """Return the signed heads that fit into an answer: the first of each device, then the second, and so on."""
    taken, room = list[bytes](), _ANSWER_SIZE_MAX
    for signed in (signed for rank in zip_longest(*devices) for signed in rank if signed):
        if len(signed) <= room and len(taken) < LIST_MAX:
            taken.append(signed)
            room -= len(signed)
    return tuple(taken)
