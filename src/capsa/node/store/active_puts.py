"""Track the puts that commands are working on, so that garbage collection deletes nothing that these rely on."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final

from capsa.core.ids import BlockId, ClaimId
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext

_ACTIVE_MANY: Final = 8192


class ActivePuts(Component):
    """The claims of running puts, and the stored blocks that these reuse, by their commands' sessions."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._claims = self._state.claims
        self._by_session: defaultdict[Session, set[ClaimId]] = defaultdict(set)
        self._reused: defaultdict[Session, dict[ClaimId, set[BlockId]]] = defaultdict(dict)
        """The blocks that each put did not send, because they were stored already, and that it has yet to claim."""

    def add(self, session: Session, claims: Iterable[bytes]) -> None:
        """Register a command's running uploads by their claim ids, so that garbage collection spares their blocks."""
        self._by_session[session].update(map(ClaimId, claims))

    def note_reused(self, session: Session, claim: ClaimId, blocks: Collection[BlockId]) -> None:
        """Record that a put relies on blocks which only another claim keeps so far."""
        if blocks:
            self._reused[session].setdefault(claim, set()).update(blocks)

    def note_claimed(self, session: Session, blocks: Collection[BlockId]) -> None:
        """Stop tracking reused blocks, because the command has stored its own claim on them."""
        puts = self._reused.get(session, {})
        for claim, reused in list(puts.items()):
            reused.difference_update(blocks)
            if not reused:
                del puts[claim]

    def closed(self, session: Session) -> None:
        """Stop counting a command's uploads as running, because its connection to the node has ended."""
        self._by_session.pop(session, None)
        self._reused.pop(session, None)

    def all(self) -> frozenset[ClaimId]:
        """Return the claims of all puts that a command works on."""
        return frozenset[ClaimId]().union(*self._by_session.values())

    async def reused_blocks(self) -> set[BlockId]:
        """Return the blocks that running puts rely on, but have not claimed yet."""
        await self._forget_reuse_by_ended_puts()
        return {block for puts in self._reused.values() for reused in puts.values() for block in reused}

    async def _forget_reuse_by_ended_puts(self) -> None:
        if claims := {claim for puts in self._reused.values() for claim in puts}:
            ended = claims.difference(await self._on_disk(self._claims.still_open, sorted(claims)))
            for puts in self._reused.values():
                for claim in ended.intersection(puts):
                    del puts[claim]

    async def forget_recorded(self, session: Session) -> None:
        """Drop a command's finished puts from memory once there are many, because it may store millions of files."""
        active = self._by_session[session]
        if len(active) > _ACTIVE_MANY:
            known = frozenset(active)
            active -= known.difference(await self._on_disk(self._claims.unfinished))
            await self._forget_reuse_by_ended_puts()

    async def give_up_idle(self) -> list[ClaimId]:
        """Give up all puts that no command works on; return the claims under which they may have left blocks."""
        unfinished = await self._on_disk(self._claims.unfinished)
        active = self.all()
        idle = [claim for claim in unfinished if claim not in active]
        await self._on_disk(self._claims.give_up, idle)
        return idle
