"""What saves nodes that are there from counting as gone: a last call, and doubt whether this node is cut off itself.

Rumours may be late or lost, and liars may start them. So no node is gone unless this one asked it in vain.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.ids import NodeId

LAST_CALL_S: Final = 5.0
"""For so long before its time is up, a suspect is asked directly if only others missed it so far."""
_CALL_EVERY_S: Final = 1.2
_CALLS_MAX: Final = 8
"""Suspects called at a tick; if there are many, most are really out of reach."""
_ENOUGH: Final = 5
"""Other nodes that one hears within some seconds, unless it is cut off: it probes one each second."""


class _Call(Struct):
    since: float
    next_at: float


class LastCalls:
    """The suspects whose time is nearly up."""

    def __init__(self) -> None:
        self._calls: dict[NodeId, _Call] = {}

    def is_over(self, node: NodeId, left_s: float, now: float) -> bool:
        """Whether a suspect's time is up, and it was asked until now; `left_s` is the rest of its time."""
        if left_s > LAST_CALL_S:
            return False
        call = self._calls.setdefault(node, _Call(now, now))
        if left_s > 0 or now - call.since < LAST_CALL_S:
            return False
        del self._calls[node]
        return True

    def end(self, node: NodeId) -> None:
        """Call a node no more: it answered, or is no longer judged."""
        self._calls.pop(node, None)

    def due(self, now: float) -> list[NodeId]:
        """Return whom to ask now, those first that wait longest."""
        due = sorted((call.next_at, node) for node, call in self._calls.items() if call.next_at <= now)[:_CALLS_MAX]
        for _, node in due:
            self._calls[node].next_at = now + _CALL_EVERY_S
        return [node for _, node in due]


class Isolation:
    """Whether this node is cut off: from all others, or together with a few, such as those in the same house.

    A node that hears only a few others asks many. If these do not answer, they count as gone, except those that it
    heard since. Once it hears enough, it trusts its network again.
    """

    def __init__(self) -> None:
        self._recent: dict[NodeId, float] = {}
        """When nodes were heard lately, the latest last."""
        self._heard: set[NodeId] = set()
        """Those heard since it began to ask."""
        self._since: float | None = None
        self._cut_off = False

    def __bool__(self) -> bool:
        return self._cut_off

    def excludes(self, node: NodeId) -> bool:
        """Whether a node counts as gone since this one is cut off."""
        return self._cut_off and node not in self._heard

    def is_missing(self, node: NodeId) -> bool:
        """Whether to ask a node, to find out whether this one is cut off."""
        return self._since is not None and node not in self._heard

    def heard(self, node: NodeId, now: float) -> None:
        """Note that something came from a node."""
        self._recent.pop(node, None)
        self._recent[node] = now
        if self._since is not None:
            self._heard.add(node)
            if len(self._heard) >= _ENOUGH:
                self._since, self._cut_off = None, False

    def judge(self, now: float, patience_s: float, *, silent: bool) -> None:
        """Look whom this node heard within its patience; `silent`: nobody, though it did not sleep."""
        while self._recent and now - next(iter(self._recent.values())) >= patience_s:
            del self._recent[next(iter(self._recent))]
        if silent:
            self._heard.clear()
        elif len(self._recent) >= _ENOUGH:
            return
        if self._since is None:
            self._since, self._heard = now, set()
        self._cut_off = self._cut_off or silent or now - self._since >= patience_s
