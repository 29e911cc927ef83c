"""Store and gossip members' publications, so that published folders can be read while their owner is offline.

A publication counts only if its owner signed it, whichever node delivers it. `capsa.core.publications` decides which
publications are kept.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from capsa.core.gossip.values import digest_of
from capsa.core.messages import LIST_MAX
from capsa.core.publications import (
    KEPT_MAX,
    ComparePublications,
    ListPublications,
    PublicationList,
    PublicationNames,
    Publications,
    Publish,
    PublishReply,
    SignedPublication,
    TradePublications,
    fitting,
    newest,
    sum_of,
)
from capsa.core.seeded_random import SeededRandom
from capsa.errors import CapsaError, DiskError, FormatError, IntegrityError, NoSpaceError, RefusedError
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.gossip.gossiper import FANOUT
from capsa.node.members.membership import Members
from capsa.runtime import TaskGroup, concurrently, wait_at_most

_log = logging.getLogger(__name__)
_KEY: Final = "publication "
"""The prefix of the `state.db` keys of members' signed lists of published folders. The list's digest follows it."""
_ROUNDS_MAX: Final = 64
"""The maximum number of requests in one sync of the lists of published folders; enough for all that a node stores."""


class PublicationExchange(Component):
    """Stores each member's newest signed list of published folders, and synchronises these lists with other nodes."""

    def __init__(self, context: NodeContext, pool: Pool, members: Members) -> None:
        super().__init__(context)
        self._pool = pool
        self._members = members
        self._kept: dict[bytes, SignedPublication] = {}
        self._stored: set[bytes] = set()
        """The digests of the members' lists of published folders that are saved in `state.db`."""
        self._declined: set[bytes] = set()
        """The digests of rejected lists of published folders, not requested again until the membership changes."""
        self._known_statements = -1
        self._saving = asyncio.Lock()
        self._changed = asyncio.Event()
        self._opened: asyncio.Queue[Session] = asyncio.Queue()
        self._asking: set[Session] = set()
        """New peer sessions whose first sync of the members' lists of published folders has not finished yet."""
        self._heard = asyncio.Event()
        self._heard.set()
        self.handlers: Handlers = {ListPublications: self._list, Publish: self._publish}

    async def open(self) -> None:
        """Load the members' saved lists of published folders, skipping invalid ones."""
        kept = await self._on_disk(self._state.values_under, _KEY)
        self._stored = {bytes.fromhex(digest) for digest in kept}
        for signed in kept.values():
            with suppress(IntegrityError):
                self._take(signed)

    def opened(self, session: Session) -> None:
        """Schedule a sync of the members' lists of published folders with a newly connected peer."""
        if session.peer.admitted:
            self._asking.add(session)
            self._heard.clear()
            self._opened.put_nowait(session)

    async def run(self) -> None:
        """Gossip the lists of published folders until cancelled: on connecting, periodically, and on changes."""
        try:
            async with TaskGroup() as group:
                group.create_task(self._ask_new(group))
                group.create_task(self._ask_some())
                group.create_task(self._pass_on())
        finally:
            # Save the latest changes, because no other node may be online at the next start.
            await self._save_or_warn()

    # --- what is kept

    def _current(self) -> dict[bytes, SignedPublication]:
        """Return the known lists of published folders by digest, after removing those of former members."""
        if self._known_statements != self._members.changes:
            self._known_statements = self._members.changes
            self._declined.clear()
            gone = [digest for digest, one in self._kept.items() if not self._members.roster.is_member(one.owner)]
            for digest in gone:
                del self._kept[digest]
            if gone:
                self._changed.set()
        return self._kept

    def _take(self, signed: bytes) -> bool:
        """Verify a member's signed list of published folders, and keep it if it is new; return whether it was kept.

        Raises `FormatError` or `SignatureError` if it is invalid.
        """
        value = SignedPublication.parse(signed, self._config.network)
        current = self._current()
        if value.digest in current:
            return False
        of_owner = [one for one in current.values() if one.owner == value.owner]
        kept = {one.digest for one in newest([*of_owner, value])}
        is_full = len(current) >= KEPT_MAX and not of_owner and value.owner != self._config.owner
        if value.digest not in kept or is_full or not self._members.roster.is_member(value.owner):
            self._decline(value.digest)
            return False
        for one in of_owner:
            if one.digest not in kept:
                del current[one.digest]
        current[value.digest] = value
        return True

    def _take_all(self, values: Iterable[bytes]) -> None:
        """Merge the signed lists of published folders that a peer sent, skipping any in a newer format.

        Raises `SignatureError` if one is forged.
        """
        for signed in values:
            try:
                news = self._take(signed)
            except FormatError:
                self._decline(digest_of(signed))
            else:
                if news:
                    self._changed.set()

    def _decline(self, digest: bytes) -> None:
        if len(self._declined) >= KEPT_MAX:
            self._declined.clear()
        self._declined.add(digest)

    async def _save(self) -> None:
        """Write the changed lists of published folders to `state.db`. Raises `NoSpaceError` or `DiskError`."""
        async with self._saving:
            current = dict(self._current())
            new = {_KEY + digest.hex(): one.signed for digest, one in current.items() if digest not in self._stored}
            gone = [_KEY + digest.hex() for digest in self._stored - current.keys()]
            if new or gone:
                await self._on_disk(self._state.change_values, new, gone)
                self._stored = set(current)

    async def _save_or_warn(self) -> None:
        try:
            await self._save()
        except (NoSpaceError, DiskError) as error:
            # Nothing is lost, because other nodes store the publications too, and send them again after a restart.
            _log.warning("could not store what members publish: %s", error.message)

    # --- other nodes

    async def _ask_new(self, group: TaskGroup) -> None:
        while True:
            group.create_task(self._ask(await self._opened.get()))

    async def _ask(self, session: Session) -> None:
        try:
            await self._exchange(session)
        finally:
            self._asking.discard(session)
            if not self._asking:
                self._heard.set()

    async def _ask_some(self) -> None:
        """Periodically sync the members' lists of published folders with a random node, in case an update was lost."""
        while True:
            await asyncio.sleep(self._timing.announce)
            for session in self._some(1):
                await self._exchange(session)

    async def _pass_on(self) -> None:
        """Save and gossip changed lists of published folders, throttled so that no member can keep this node busy."""
        while True:
            await self._changed.wait()
            self._changed.clear()
            await self._save_or_warn()
            await self._tell()
            await asyncio.sleep(self._timing.sync)

    async def _tell(self) -> int:
        """Sync the lists of published folders with up to `FANOUT` connected nodes, and return how many answered."""
        return sum(await concurrently(map(self._exchange, self._some(FANOUT))))

    def _some(self, count: int) -> list[Session]:
        sessions = [session for _, session in sorted(self._pool.sessions.items())]
        if len(sessions) <= count:
            return sessions
        return SeededRandom(self._entropy.take(16)).shuffled(sessions)[:count]

    async def _exchange(self, session: Session) -> bool:
        """Sync the members' lists of published folders with a peer, in both directions; return whether it answered."""
        ask = self._timing.ask
        try:
            mine = dict(self._current())
            reply = (await session.call(ComparePublications(sum_of(mine)), timeout=ask)).body
            if reply.same:
                return True
            theirs = set(reply.digests)
            wanted = sorted(theirs - mine.keys() - self._declined)
            bring = [one for digest, one in mine.items() if digest not in theirs]
            for _ in range(_ROUNDS_MAX):
                brought = fitting(bring)
                said = TradePublications(tuple(wanted[:LIST_MAX]), tuple(one.signed for one in brought))
                got = (await session.call(said, timeout=ask)).body
                self._take_all(got.values)
                bring, wanted = bring[len(brought) :], wanted[len(got.values) :] if got.values else []
                if not bring and not wanted:
                    break
            return True
        except CapsaError as error:
            _log.debug("could not exchange publications with %s: %s", session.remote, error.message)
            return False

    async def compare(self, session: Session, message: ComparePublications, payload: memoryview) -> Answer:
        """Answer a peer's checksum of its lists of published folders: confirm a match, or send the local digests."""
        current = self._current()
        if message.sum == sum_of(current):
            return PublicationNames(same=True), ()
        names = (*sorted(current), *sorted(self._declined - current.keys()))
        return PublicationNames(False, names[:LIST_MAX]), ()

    async def trade(self, session: Session, message: TradePublications, payload: memoryview) -> Answer:
        """Merge the lists of published folders that a peer sends, and reply with those that it requests, in order."""
        self._take_all(message.values)
        current = self._current()
        found = [current[digest] for digest in message.wanted if digest in current]
        return Publications(tuple(one.signed for one in fitting(found))), ()

    # --- local commands

    async def _list(self, session: Session, message: ListPublications, payload: memoryview) -> Answer:
        # Wait for the first exchange with newly connected nodes, so that the list includes their publications.
        if not await wait_at_most(self._timing.ask, self._heard):
            self._heard.set()
        found = [
            one
            for digest, one in sorted(self._current().items())
            if digest > message.after and (not message.own or one.owner == self._config.owner)
        ]
        page = fitting(found)
        last = page[-1].digest if len(page) < len(found) else b""
        return PublicationList(tuple(one.signed for one in page), last), ()

    async def _publish(self, session: Session, message: Publish, payload: memoryview) -> Answer:
        value = SignedPublication.parse(message.value, self._config.network)
        if value.owner != self._config.owner:
            raise RefusedError("This node publishes only what its own owner signed.")
        if value.digest not in self._current():
            own = [one for one in self._current().values() if one.owner == value.owner]
            if not all(value.covers(one) for one in own):
                return PublishReply(kept=False), ()
            self._take(message.value)
        await self._save()
        return PublishReply(kept=True, told=await self._tell()), ()
