"""A connection through which readers see the network as a new computer would, without storing anything locally."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import NoReturn, TypeAlias, cast

from msgspec.structs import replace

from capsa.client.link import ControlClient
from capsa.core.catalog.heads import Head, keep
from capsa.core.control.catalog import DescribeDevice, FetchFromTarget, FetchRemoteBlock, Gather, Gathered
from capsa.core.control.commands import Fetch, Heads
from capsa.core.ids import BlockId, Buffer
from capsa.core.messages import Message, Request
from capsa.errors import LostConnectionError, NotFoundError, UnreachableError
from capsa.runtime import in_parallel

FetchGuard: TypeAlias = Callable[[], AbstractAsyncContextManager[object]]
"""Returns a context manager that wraps each remote fetch of a test restore, and may delay it."""


class DrillLink(ControlClient):
    """Simulates the node of a new computer during a test restore. It forwards only read-only requests.

    Each block must first come from another node, and is then added to `proven`. After that, the identical local copy is
    used. With `at_home`, local copies are used from the start. If `target` is the id of a target, that target replaces
    the other nodes.
    """

    def __init__(
        self,
        link: ControlClient,
        proven: set[bytes] | None = None,
        turn: FetchGuard = nullcontext,
        *,
        at_home: bool = False,
        target: str = "",
    ) -> None:
        super().__init__(_no_session)
        self._link = link
        self._proven = proven
        self._turn = turn
        self._at_home = at_home
        self._target = target
        self.heads: Sequence[Head] = ()
        """The catalog heads that the simulated new computer would know."""
        self.missing: dict[BlockId, bool] = {}
        """The blocks that the test restore could not fetch, each mapped to whether all nodes answered."""

    async def ask[R: Message](self, message: Request[R], payload: Sequence[Buffer] = ()) -> R:
        if isinstance(message, Gather):
            missing = await self.gather(map(BlockId, message.ids))
            return cast(R, Gathered(tuple(missing), all(missing.values())))
        if isinstance(message, DescribeDevice):
            reply = await self._link.ask(message)
            earlier = keep(head for head in self.heads if head.device == message.device)[1:]
            return cast(R, replace(reply, own=False, earlier=tuple(head.signed for head in earlier)))
        assert message.code == Heads.code
        return await self._link.ask(message)

    async def _fetch(self, request: Fetch) -> memoryview:
        block, size = BlockId(request.id), request.size
        if self._at_home or block in (self._proven or ()):
            return await self._link.fetch(block, size)
        remote = FetchFromTarget(self._target, block) if self._target else FetchRemoteBlock(block, size)
        async with self._turn():
            _, found, _ = await self._link.call(remote)
        if self._proven is not None:
            self._proven.add(block)
        return found

    async def fetch_several(self, blocks: Sequence[BlockId]) -> dict[BlockId, memoryview]:
        return {}

    async def fetch_run(self, sizes: Mapping[BlockId, int], /) -> dict[BlockId, memoryview]:
        return {}

    async def gather(self, blocks: Iterable[BlockId]) -> dict[BlockId, bool]:
        """Fetch the blocks not fetched before; return the missing blocks, each with whether all nodes answered."""
        missing: dict[BlockId, bool] = {}

        async def fetch(block: BlockId) -> None:
            try:
                await self.fetch(block)
            except LostConnectionError:
                raise
            except (NotFoundError, UnreachableError) as error:
                missing[block] = isinstance(error, NotFoundError)

        await in_parallel(fetch, [block for block in blocks if block not in (self._proven or ())])
        self.missing |= missing
        return missing


async def _no_session() -> NoReturn:
    raise AssertionError("a drill has no session of its own")
