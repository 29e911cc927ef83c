"""Persist which chain of catalog heads this node signs, and which heads clones of its data directory have signed."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from capsa.core.catalog.chains import OwnChain, StoredChain, is_closed
from capsa.core.catalog.heads import Head, forked
from capsa.core.encoding import decode, encode
from capsa.core.ids import NodeId
from capsa.errors import DiskError, IntegrityError, NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.node.state.claims import NEWEST
from capsa.node.state.signed_heads import mark_of

_CHAIN: Final = "chain"
_FOREIGN: Final = "foreign head "
_SEQUENCE: Final = "head sequence"
_SIZE_MAX: Final = 1024 * 1024
_log = logging.getLogger(__name__)


class CatalogChainStore(Component):
    """Persists the state of this node's catalog history, and detects heads signed by clones of its data directory.

    Hold the lock `changing` while changing that state.
    """

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self.own = OwnChain(self._config.node)
        self.foreign = set[str]()
        """The hexadecimal digests of the catalog heads that clones of this data directory have signed."""
        self.changing = asyncio.Lock()

    def recall(self, heads: Iterable[Head]) -> None:
        """Load the saved state of this node's catalog history, or derive it from `heads`. Runs in the disk thread."""
        self.foreign = set(self._state.values_under(_FOREIGN))
        kept = self._state.value(_CHAIN)
        if kept is not None:
            try:
                self.own = decode(StoredChain, kept, size_max=_SIZE_MAX).open(self._config.network)
                return
            except IntegrityError:
                _log.warning("ignored an invalid value in state.db")
        mine = [head for head in heads if head.chain == (self._config.owner, self._config.node)]
        newest = self._state.value(NEWEST)
        own = OwnChain(self._config.node, tip=next((head for head in mine if head.digest == newest), None))
        if forked(mine):
            # The history has forked under an earlier release, which could not merge forks.
            own = own.hear(mine)
        since = max((head.sequence for head in mine), default=0)
        self.own = OwnChain(own.device, tip=own.tip, others=own.others, since=since)

    async def hear(self, heads: Sequence[Head]) -> None:
        """Detect and record forks of this node's catalog, such as a clone of its data directory causes.

        A fork shows in a received catalog head (signed root pointer) that has this node's device id, but that this node
        did not sign.
        """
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
            except (NoSpaceError, DiskError) as error:
                # The state stays in memory, and is saved with the next catalog head.
                _log.warning("could not note a head of another copy of this data directory: %s", error.message)

    async def any_unknown(self, heads: Iterable[Head]) -> bool:
        """Whether any of these heads has this computer's id, but was neither signed nor merged here.

        A copy of the data directory may have signed it, with a number that this computer has used too.
        """
        mine = [head for head in heads if head.device == self._config.node and head.sequence > self.own.since]
        unknown = [head for head in mine if not is_closed(head) and head.digest.hex() not in self.foreign]
        return bool(await self._on_disk(self._foreign, unknown))

    def _foreign(self, heads: Sequence[Head]) -> list[Head]:
        return [head for head in heads if head.digest not in self._state.signed_heads]

    async def shorten_marks(self, current: Iterable[Head]) -> None:
        """Shorten the marks of the heads that this node has signed, except those of the `current` heads."""
        marks, spared = self._state.signed_heads, {head.digest for head in (*current, *self.own.branches)}
        after = b""
        while digests := await self._on_disk(marks.find_long, after):
            if superseded := [digest for digest in digests if digest not in spared]:
                await self._on_disk(marks.shorten, superseded)
            after = digests[-1]

    def values_after(
        self, head: Head, has: Callable[[Head], bool], offered: Iterable[bytes]
    ) -> tuple[OwnChain, Mapping[str, bytes]]:
        """Return the state of this node's catalog history after a new commit, and the `state.db` values that save it.

        `head` is the commit's signed root pointer. `has` tells whether the new catalog contains all entries of another
        head. `offered` lists the digests of further, uncommitted heads that this node has signed.
        """
        after = self.own.publish(head, has)
        values = {mark_of(digest): b"" for digest in (head.digest, head.previous, *offered)}
        return after, {_CHAIN: encode(StoredChain.of(after)), **values}

    async def move(self, device: NodeId, statements: tuple[bytes, ...]) -> None:
        """Continue this node's catalog under a new device id after a fork, and save that.

        `statements` are the signed records that certify the new id.
        """
        await self._change(lambda own: own.move(device, statements))

    async def close(self, devices: Sequence[NodeId], now: int) -> None:
        """Record that the catalog histories which this node abandoned after a fork have received their final commits.

        `devices` are the device ids under which it wrote these histories.
        """
        await self._change(lambda own: own.close(devices, now))

    async def _change(self, change: Callable[[OwnChain], OwnChain]) -> None:
        async with self.changing:
            after = change(self.own)
            await self._on_disk(self._write, after)
            self.own = after

    def _write(self, own: OwnChain) -> None:
        foreign = {_FOREIGN + digest: b"" for digest in sorted(self.foreign)}
        self._state.change_values({_CHAIN: encode(StoredChain.of(own)), **foreign}, ())


def sequence_key(device: NodeId, node: NodeId) -> str:
    """Return the `state.db` key for the last number that a node has used for a head under a device id."""
    return _SEQUENCE if device == node else f"{_SEQUENCE} {device.hex()}"


def values_of_new_chain(chain: OwnChain, offered: Iterable[Head]) -> dict[str, bytes]:
    """Return the `state.db` values that save a chain which begins in another network.

    `offered` are the heads that this node has signed, but never committed.
    """
    signed = {mark_of(head.digest): b"" for head in (*chain.branches, *offered)}
    return {_CHAIN: encode(StoredChain.of(chain)), **signed}
