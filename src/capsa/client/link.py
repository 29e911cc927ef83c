"""A command's connection to the local node. Requests are typed, and are repeated if the node restarts."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Final, cast
from weakref import WeakKeyDictionary

from capsa.advice import advise
from capsa.client.change_gate import ChangeGate
from capsa.client.gaps import GapLog
from capsa.client.outages import OutageWaiter
from capsa.client.pack_cache import PackCache
from capsa.client.waits import WaitWatcher
from capsa.core.batches import unpack
from capsa.core.catalog.chains import TellChain
from capsa.core.catalog.entries import Entry
from capsa.core.catalog.heads import Head, SeenHead
from capsa.core.control.catalog import DescribeDevice, Gather, Gathered
from capsa.core.control.commands import COMMIT_REQUESTS, Fetch, FetchSeveral, Heads, PairSession
from capsa.core.control.packs import CheckFormats
from capsa.core.control.status import DescribeStanding
from capsa.core.ids import BlockId, Buffer
from capsa.core.keys import OwnerKeys
from capsa.core.messages import LIST_MAX, GotSeveral, Message, Request
from capsa.core.quorum.requirement import Caller
from capsa.errors import DeadlineError, LostConnectionError, UnknownKindError, UnreachableError
from capsa.net.rpc import Reply
from capsa.net.session import Handler, Session

PATIENCE_SECONDS = 30.0
"""How long a command waits for a node that vanished."""
ANSWER_SECONDS = 600.0
"""The timeout for a request to a node that transfers nothing. It is long, as a commit may wait for several holders."""
_RETRY_SECONDS = 0.2
_QUESTIONS: Final = frozenset((Fetch, Gather, Heads, TellChain, CheckFormats, DescribeDevice, DescribeStanding))
"""The request types that bypass the socket if the node runs in the same event loop.

They are frequent, have no payload, change no session state, and may be cancelled.
"""


class ControlClient:
    """Sends requests to the local node over its control socket, and reconnects if the connection is lost.

    `connect` opens a session. All requests are idempotent, so a request that was lost with the connection is sent
    again.
    """

    def __init__(
        self,
        connect: Callable[[], Awaitable[Session]],
        session: Session | None = None,
        *,
        patience: float = PATIENCE_SECONDS,
        on_lost: Callable[[], None] = lambda: None,
    ) -> None:
        """Create a client of the local node's control socket, which begins with `session` if that is given.

        `connect` opens a new session. If the connection is lost, `on_lost` is called, and the client then waits up to
        `patience` seconds for the node to come back.
        """
        self._connect = connect
        self._patience = patience
        self.on_lost = on_lost
        self._session = session
        self._connecting = asyncio.Lock()
        self._silent_at: float | None = None
        self._has_waited_in_vain = False
        """Whether the wait for the node has timed out. Until the node answers again, requests do not wait for it."""
        self.on_recorded: Callable[[OwnerKeys], None] = lambda _: None
        """A callback that gets the owner's keys after each catalog commit over this connection."""
        self.on_notice: Callable[[str, Collection[str]], None] = lambda text, paths: None
        """A callback that gets a side effect which the user must know of, and the stored paths that it concerns."""
        self.on_entries: Callable[[Sequence[Entry]], None] = lambda _: None
        """A callback that gets the new entries after each catalog commit over this connection."""
        self.shortcut: Handler | None = None
        """The node's request handler, if it runs in this event loop. Calling it halves the cost of a small read."""
        self._paired: Session | None = None
        self.waits = WaitWatcher(connect, ANSWER_SECONDS)
        """Extends the timeouts of requests during slow transfers, if the client's owner runs it."""
        self.outages = OutageWaiter(self.ask)
        self.blocks_per_message = 1
        """The number of blocks per message that the last streamed file ended with, and that the next starts with."""
        self._packs = PackCache()
        self.gaps = GapLog()
        """The log of catalogs that could not be read over this connection, for warnings about incomplete results."""
        self.changes = ChangeGate()
        """Refuses modifying requests while the settings are invalid."""
        self.caller = Caller.OWNER
        """On whose behalf this connection reads and changes the catalog."""
        self.recording = asyncio.Lock()
        """Serialises the catalog transactions on this connection, which the node's own lock cannot tell apart."""
        self._readers = WeakKeyDictionary[object, Sequence[SeenHead]]()

    def note_reader(self, reader: object, heads: Iterable[Head]) -> None:
        """Have the nodes keep the pages of the given heads for as long as the object `reader` exists."""
        self._readers[reader] = [SeenHead(head.device, head.sequence) for head in heads]

    def heads_in_use(self) -> tuple[SeenHead, ...]:
        """Return the heads whose trees are being read, which each request for heads reports. The oldest come first."""
        return tuple(dict.fromkeys(head for heads in self._readers.values() for head in heads))[:LIST_MAX]

    async def ask[R: Message](self, message: Request[R], payload: Sequence[Buffer] = ()) -> R:
        """Send a request to the node, and return its reply or raise its error.

        Raises `LostConnectionError` if the node has stopped and does not return in time.
        """
        return (await self.call(message, payload))[0]

    async def check_release(self) -> None:
        """Raise `UnknownKindError` if the node is older than the previous release.

        Such a node would ignore the fields that it does not know, and so give wrong results without an error. It is
        recognised by a cheap request that the previous release has introduced.
        """
        await self.ask(DescribeStanding(brief=True))

    async def ask_on[R: Message](self, session: Session, message: Request[R]) -> R:
        """Send a request over the given session, without retrying.

        Use this if it needs a lock that the session holds.
        """
        return (await self._call_patiently(session, message, ())).body

    async def fetch(
        self,
        block: BlockId,
        size: int = 0,
        /,
        *,
        keep: bool = False,
        claim: bytes | None = None,
        skips_gone: bool = False,
    ) -> memoryview:
        """Return a block's bytes, which the node gets from its store or another node, and verifies against the id.

        `size` is the approximate size, if known. With `keep`, the node caches the block locally for a while; a catalog
        page only until its `claim` is released. With `skips_gone`, it does not wait for the nodes that count as gone.
        """
        fetch = partial(self._fetch, Fetch(block, keep, size, skips_gone, claim))
        return await (fetch() if keep else self._packs.fetch(block, fetch))

    async def _fetch(self, request: Fetch) -> memoryview:
        return (await self.outages.repeat(partial(self.call, request)))[1]

    async def gather_blocks(self, blocks: Iterable[bytes], claims: Iterable[bytes] = ()) -> Gathered:
        """Have the node download and cache small blocks that it lacks; the reply lists those that it did not get.

        For the pages of a tree, `claims` has the claim of each, as in `fetch`.
        """
        request = partial(self.ask, Gather(tuple(blocks), tuple(claims)))
        return await self.outages.repeat(request, lambda reply: bool(reply.missing) and not reply.lost)

    async def fetch_several(self, blocks: Sequence[BlockId]) -> dict[BlockId, memoryview]:
        """Fetch small blocks in one request; return those that are available, verified, and fit into the reply."""
        return await self._fetch_several(FetchSeveral(tuple(blocks)))

    async def fetch_run(self, sizes: Mapping[BlockId, int], /) -> dict[BlockId, memoryview]:
        """Fetch a run of a large file's blocks in one request; return those that are available at once, verified."""
        request = FetchSeveral(tuple(sizes), tuple(sizes.values()))
        if self.shortcut is None or self._session is None or self._session.closed:
            return await self._fetch_several(request)
        # `call` would have to join the blocks, which copies them.
        try:
            with self.waits.watching():
                reply, blocks = await self.shortcut(self._session, request, memoryview(b""))
        except LostConnectionError:
            return {}
        assert isinstance(reply, GotSeveral)
        return {BlockId(block): memoryview(data) for block, data in zip(reply.ids, blocks, strict=True)}

    async def _fetch_several(self, request: FetchSeveral) -> dict[BlockId, memoryview]:
        reply, payload, _ = await self.call(request)
        return dict(unpack(reply.ids, reply.sizes, payload)) if reply.ids else {}

    async def call[R: Message](
        self, message: Request[R], payload: Sequence[Buffer] = ()
    ) -> tuple[R, memoryview, Session]:
        """Send a request to the node, and return the reply, its payload, and the session that carried it.

        Anything that the node ties to that session, such as a lock, is lost when the session ends.
        """
        loop = asyncio.get_running_loop()
        lost_at: float | None = None
        while True:
            try:
                session = await self._open()
                if self.shortcut is not None and type(message) in _QUESTIONS:
                    with self.waits.watching():
                        body, parts = await self.shortcut(session, message, memoryview(b""))
                    reply = Reply(cast(R, body), memoryview(parts[0] if parts else b""))
                else:
                    reply = await self._call_patiently(session, message, payload)
                self._has_waited_in_vain = False
                return reply.body, reply.payload, session
            except LostConnectionError:
                # The node also sends this error as a reply when it is about to stop.
                if self._has_waited_in_vain:
                    raise
                if lost_at is None:
                    lost_at = loop.time()
                    self.on_lost()
                if loop.time() >= lost_at + self._patience:
                    self._has_waited_in_vain = True
                    raise
                await asyncio.sleep(_RETRY_SECONDS)
            except UnknownKindError:
                raise UnknownKindError(
                    "The running node is an older version of capsa than this command.",
                    advise("Run `capsa restart`, and try again."),
                ) from None

    async def _call_patiently[R: Message](
        self, session: Session, message: Request[R], payload: Sequence[Buffer]
    ) -> Reply[R]:
        self.changes.check(message)
        try:
            async with asyncio.timeout(ANSWER_SECONDS) as deadline:
                with self.waits.watching(deadline):
                    if self.shortcut is not None and type(message) in COMMIT_REQUESTS:
                        return await self._call_directly(self.shortcut, session, message, payload)
                    return await session.call(message, payload, timeout=None)
        except TimeoutError:
            raise DeadlineError(f"No answer came within {ANSWER_SECONDS:g} seconds.") from None

    async def _call_directly[R: Message](
        self, shortcut: Handler, session: Session, message: Request[R], payload: Sequence[Buffer]
    ) -> Reply[R]:
        """Pass a request to the node in this event loop, which handles it as if it had come over the session."""
        if self._paired is not session:
            await session.call(PairSession(id(session)), timeout=None)
            self._paired = session
        # The payload is copied, because the node goes on using it if this caller is cancelled.
        body, _ = await shortcut(session, message, memoryview(b"".join(payload)))
        return Reply(cast(R, body), memoryview(b""))

    def close(self) -> None:
        """End the session."""
        self._packs.clear()
        if self._session is not None:
            self._session.close()

    @property
    def session(self) -> Session | None:
        """Return the session in use, if there is one."""
        return self._session

    async def _open(self) -> Session:
        """Return the open session, or connect again. Concurrent callers share one attempt and its outcome."""
        loop = asyncio.get_running_loop()
        asked_at = loop.time()
        async with self._connecting:
            if self._session is None or self._session.closed:
                if self._silent_at is not None and self._silent_at >= asked_at:
                    raise _silent()
                try:
                    self._session = await self._connect()
                except UnreachableError as error:
                    self._silent_at = loop.time()
                    raise _silent() from error
                if in_use := self.heads_in_use():
                    # A node that was restarted knows nothing of what this command reads.
                    await self._session.call(Heads(may_be_stale=True, in_use=in_use), timeout=ANSWER_SECONDS)
            return self._session


def _silent() -> LostConnectionError:
    return LostConnectionError(
        "The node does not answer.", advise("Start it with `capsa up`, then run the command again.")
    )
