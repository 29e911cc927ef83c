"""Decide when a node pauses its background work by itself: on a metered connection, or on a low battery."""

from __future__ import annotations

from collections.abc import Set
from enum import StrEnum
from typing import Final, Self

from msgspec import Struct

BATTERY_PERCENT: Final = 20
_HYSTERESIS_PERCENT: Final = 5
"""How far the battery must rise above the limit to end a pause without a charger, as its level fluctuates."""


class PauseReason(StrEnum):
    """The cause of an automatic pause."""

    METERED = "metered"
    BATTERY = "battery"

    @property
    def cause(self) -> str:
        """Return the reason for the pause as a clause for messages, such as "the battery is low"."""
        return "the connection is metered" if self is PauseReason.METERED else "the battery is low"


class Conditions(Struct, frozen=True):
    """The state of the connection and the battery. The defaults apply if the operating system reports nothing."""

    is_metered: bool = False
    battery_percent: float | None = None
    """The remaining charge, while the computer runs on battery."""
    has_network_mounts: bool = False
    """Whether a network share is mounted. This is only looked up on a metered connection."""


class PauseRules(Struct, frozen=True):
    """When the owner wants the node to pause."""

    on_metered: bool = True
    below_percent: int = BATTERY_PERCENT
    """The battery level below which the node pauses; 0 for never."""

    def changed(self, on_metered: bool | None, below_percent: int | None) -> Self:
        """Return a copy of the rules, with each setting replaced whose argument is not None."""
        return type(self)(
            self.on_metered if on_metered is None else on_metered,
            self.below_percent if below_percent is None else below_percent,
        )


def find_reasons(conditions: Conditions, rules: PauseRules, before: Set[PauseReason]) -> frozenset[PauseReason]:
    """Return the reasons to pause the node now. `before` is the previous result, which is needed for hysteresis."""
    limit = rules.below_percent + (_HYSTERESIS_PERCENT if PauseReason.BATTERY in before else 0)
    holds = {
        PauseReason.METERED: rules.on_metered and conditions.is_metered,
        PauseReason.BATTERY: conditions.battery_percent is not None and conditions.battery_percent < limit,
    }
    return frozenset(reason for reason in PauseReason if holds[reason])


def holds_backups(reason: PauseReason | None, conditions: Conditions, *, stores_remotely: bool) -> bool:
    """Whether scheduled backups wait. A metered connection holds back only backups that may use the network.

    These are the backups of a node that `stores_remotely`, on other nodes or in a bucket. A mounted share may be the
    source or a target of any backup.
    """
    if reason is PauseReason.METERED:
        return stores_remotely or conditions.has_network_mounts
    return reason is not None
