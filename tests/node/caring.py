"""What tests of the care of a store are played with: work done at once, a clock that is set, and others' clocks."""

from __future__ import annotations

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import apsw

from capsa.core.ids import NodeId
from capsa.core.store.collection import Allowance
from capsa.node.settings import Timing
from capsa.node.state.tables import State
from capsa.runtime import Lane
from capsa.testing.store_cast import TestClock


class Direct:
    """Workers that do what they are told at once."""

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        return fn(*args, **kwargs)


class SetClocks:
    """Other members' clocks, as a test has them say."""

    def __init__(self, *allowances: Allowance) -> None:
        self.allowances = list(allowances)

    async def ask(self) -> None:
        """They have been asked."""

    async def find_lead(self) -> int:
        return 0

    def is_confirmed_by_servers(self, now):
        return False

    def has_other_servers(self) -> bool:
        return False

    def allowance(self, now: float) -> Allowance:
        """The next that is listed; the last one for ever."""
        return self.allowances.pop(0) if len(self.allowances) > 1 else self.allowances[0]


class Stage:
    """A state, a clock, and a node that is alone."""

    def __init__(self, **timing: float) -> None:
        self.clock = TestClock()
        self.database = apsw.Connection(":memory:")
        self.state = State(self.database)
        self.workers = Direct()
        self.config: Any = SimpleNamespace(
            node=NodeId(bytes(32)),
            timing=Timing(**timing),
            page_size=0,
            owner=bytes(32),
            serving=True,
            settings_error="",
            offload_when_full=False,
        )
        self.members: Any = SimpleNamespace(
            others=list,
            views=list,
            gossip=SimpleNamespace(heads=list),
            chain=SimpleNamespace(shorten_marks=AsyncMock()),
        )
        self.duplicates: Any = SimpleNamespace(found=False)
