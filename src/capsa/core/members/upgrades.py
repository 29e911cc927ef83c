"""Sentences on the computers that are refused until capsa is upgraded there."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from capsa.core.members.features import OLDEST_SUPPORTED_RELEASE
from capsa.core.members.named_nodes import NamedNode
from capsa.core.text.quantities import join

_NAMED_MAX: Final = 8

UPGRADE_HINT: Final = "Have capsa upgraded and restarted there, which keeps all stored data."
OUTDATED_INVITER: Final = f"You cannot join yet, because the member's capsa is older than {OLDEST_SUPPORTED_RELEASE}."
JOIN_AFTER_UPGRADE_HINT: Final = f"{UPGRADE_HINT} Then join again with the same invite."


def describe_outdated(nodes: Sequence[NamedNode]) -> str:
    """Return a sentence which says that these computers count as offline, because their capsa is too old."""
    names = sorted(node.called for node in nodes)
    named = join(names[:_NAMED_MAX] + ["others"] * (len(names) > _NAMED_MAX))
    if len(names) == 1:
        return f"The computer {named} counts as offline, because its capsa is older than {OLDEST_SUPPORTED_RELEASE}."
    return f"The computers {named} count as offline, because their capsa is older than {OLDEST_SUPPORTED_RELEASE}."


def advise_on_outdated(nodes: Sequence[NamedNode]) -> str:
    """Return a hint that names the outdated computers, and says what to do; empty if there are none."""
    return f"{describe_outdated(nodes)} {UPGRADE_HINT}" if nodes else ""
