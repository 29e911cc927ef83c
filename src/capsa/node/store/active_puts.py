"""Track which puts the commands of this home work on now, and give up the others."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from capsa.core.ids import ClaimId
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext

_MANY: Final = 8192


class ActivePuts(Component):
    """The claims of the puts under way, by the session of the command."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._claims = self._state.claims
        self._by_session: defaultdict[Session, set[ClaimId]] = defaultdict(set)

    def add(self, session: Session, claims: Iterable[bytes]) -> None:
        """Note that a command works on the puts with these claims."""
        self._by_session[session].update(map(ClaimId, claims))

    def closed(self, session: Session) -> None:
        """Note that a command has ended."""
        self._by_session.pop(session, None)

    def all(self) -> frozenset[ClaimId]:
        """Return the claims of all puts that a command works on."""
        return frozenset[ClaimId]().union(*self._by_session.values())

    async def forget_recorded(self, session: Session) -> None:
        """Forget a command's puts that are recorded, once they are many: it may put millions of files."""
        active = self._by_session[session]
        if len(active) > _MANY:
            known = frozenset(active)
            active -= known.difference(await self._on_disk(self._claims.unfinished))

    async def give_up_idle(self) -> list[ClaimId]:
        """Give up all puts that no command works on; return the claims under which they may have left blocks."""
        unfinished = await self._on_disk(self._claims.unfinished)
        active = self.all()
        idle = [claim for claim in unfinished if claim not in active]
        await self._on_disk(self._claims.give_up, idle)
        return idle
