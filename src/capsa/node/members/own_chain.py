"""Keep in `state.db` which chain of heads this home signs, and what other copies of the home signed in its name."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from capsa.core.catalog.chains import KeptChain, OwnChain
from capsa.core.catalog.heads import Head, forked
from capsa.core.encoding import decode, encode
from capsa.core.ids import NodeId
from capsa.errors import DiskError, IntegrityError, NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.node.state.claims import NEWEST

_CHAIN: Final = "chain"
_FOREIGN: Final = "foreign head "
_SIZE_MAX: Final = 1024 * 1024
_log = logging.getLogger(__name__)


class ChainKeeper(Component):
    """This home's `OwnChain`; `changing` is held while it is changed."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.own = OwnChain(self._config.node)
        self.foreign = set[str]()
        """The digests, in hexadecimal, of the heads that other copies of this home signed."""
        self.changing = asyncio.Lock()

    def recall(self, heads: Iterable[Head]) -> None:
        """Recall the chain, or begin with the node's own, of which these heads are known. Runs on the disk lane."""
        self.foreign = set(self._state.values_under(_FOREIGN))
        kept = self._state.value(_CHAIN)
        if kept is not None:
            try:
                self.own = decode(KeptChain, kept, size_max=_SIZE_MAX).open(self._config.network)
                return
            except IntegrityError:
                _log.warning("ignored an invalid value in state.db")
        mine = [head for head in heads if head.chain == (self._config.owner, self._config.node)]
        newest = self._state.value(NEWEST)
        own = OwnChain(self._config.node, tip=next((head for head in mine if head.digest == newest), None))
        if forked(mine):  # under a version that could not join forks
            own = own.hear(mine)
        since = max((head.sequence for head in mine), default=0)
        self.own = OwnChain(own.device, tip=own.tip, others=own.others, since=since)

    async def hear(self, heads: Sequence[Head]) -> None:
        """Note which of these heads, which came from others, continue this home's chain though it did not sign them."""
        chains = (self.own.device, *self.own.ended)
        mine = [head for head in heads if head.owner == self._config.owner and head.device in chains]
        if not mine:
            return
        async with self.changing:
            foreign = await self._on_disk(self._foreign, mine)
            self.own = self.own.hear(foreign)
            self.foreign |= {head.digest.hex() for head in foreign if head.sequence > self.own.since}
            try:
                await self._on_disk(self._write, self.own)
            except (NoSpaceError, DiskError) as error:  # it is kept with the next head
                _log.warning("could not note a head of another copy of this data directory: %s", error.message)

    def _foreign(self, heads: Sequence[Head]) -> list[Head]:
        return [head for head in heads if self._state.value(_name(head.digest)) is None]

    def values_after(
        self, head: Head, has: Callable[[Head], bool], offered: Iterable[bytes]
    ) -> tuple[OwnChain, Mapping[str, bytes]]:
        """Return the state after this home's next head, and what is to be kept of it in the same transaction.

        `offered` are the digests of further heads that this home has signed.
        """
        after = self.own.publish(head, has)
        values = {_name(digest): b"" for digest in (head.digest, head.previous, *offered)}
        return after, {_CHAIN: encode(KeptChain.of(after)), **values}

    async def move(self, device: NodeId, statements: tuple[bytes, ...]) -> None:
        """Sign the heads of another device from now on; durably."""
        await self._change(lambda own: own.move(device, statements))

    async def close(self, devices: Sequence[NodeId], now: int) -> None:
        """Note that the ends of these chains were published; durably."""
        await self._change(lambda own: own.close(devices, now))

    async def _change(self, change: Callable[[OwnChain], OwnChain]) -> None:
        async with self.changing:
            after = change(self.own)
            await self._on_disk(self._write, after)
            self.own = after

    def _write(self, own: OwnChain) -> None:
        foreign = {_FOREIGN + digest: b"" for digest in sorted(self.foreign)}
        self._state.change_values({_CHAIN: encode(KeptChain.of(own)), **foreign}, ())


def _name(head: bytes) -> str:
    """Return the key under which a head, by its digest, is known as one of this home's own."""
    return f"head {head.hex()}"
