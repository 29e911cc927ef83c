"""Nodes that are only sessions: enough to pass on connections between them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Final

from capsa.core.ids import NodeId
from capsa.core.members.features import RELAY
from capsa.core.messages import Hello, Message
from capsa.core.peers.relays import RELAY_MESSAGES, RelayAddress
from capsa.net.base import Connection, Listener, Receiver, ReceiverFactory, Transport
from capsa.net.identity import SharedSecret
from capsa.net.pool import VERSION, Pool
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.peers.relays import Relays
from capsa.testing.sessions import MESSAGES, echo
from tests.net.cast import NETWORK, SECRET, CountedEntropy, device

LIMIT: Final = 128


class Member:
    """A node with a pool, a relay of its own, and no files. Its `seen` are the requests that others sent to it."""

    def __init__(self, name: str, transport: Transport, *, limit: int, features: Sequence[str]) -> None:
        self.name = name
        self.node: NodeId = device(name).node
        self.seen: list[Message] = []
        self.payloads = bytearray()
        entropy = CountedEntropy(name)
        self.relays = Relays(self.node, limit=limit, pool=lambda: self.pool, entropy=entropy)
        boot = entropy.take(16)
        self.pool = Pool(
            {transport.scheme: transport, self.relays.transport.scheme: self.relays.transport},
            SharedSecret(device(name), NETWORK, SECRET),
            self._handle,
            entropy=entropy,
            messages=(*MESSAGES, *RELAY_MESSAGES),
            greet=lambda session: Hello(VERSION, 0.0, boot, tuple(features), session.remote),
            on_close=self.relays.closed,
        )
        self.change: Callable[[bytes], bytes] = bytes
        """What becomes of the bytes that it passes on."""

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        self.seen.append(message)
        self.payloads += payload
        if isinstance(message, RELAY_MESSAGES):
            return await self.relays.answer(session, message, memoryview(self.change(bytes(payload))))
        return await echo(session, message, payload)

    async def accept(self) -> None:
        """Take sessions that others pass on."""
        await self.pool.listen(self.relays.address)

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self.relays.run())
            group.create_task(self.pool.run())


@asynccontextmanager
async def members(
    transport: Transport, address: str, names: str, *, limit: int = LIMIT, features: Sequence[str] = (RELAY,)
) -> AsyncIterator[list[Member]]:
    """Members of whom the first listens and accepts the others, who do not listen."""
    cast = [Member(name, transport, limit=limit, features=features) for name in names]
    async with asyncio.TaskGroup() as group:
        owned = [group.create_task(member.run()) for member in cast]
        listener = await cast[0].pool.listen(address)
        for member in cast[1:]:
            await member.pool.dial(listener.address)
        try:
            yield cast
        finally:
            for task in owned:
                task.cancel()


class Passage:
    """A transport between two members through a third one, each in this process."""

    scheme: Final = "relay"

    def __init__(self, relay: Member, near: Member, far: Member) -> None:
        self._address = str(RelayAddress(relay.node, far.node))
        self._near = near.relays.transport
        self._far = far.relays
        self.address = far.relays.address

    async def listen(self, address: str, accept: ReceiverFactory) -> Listener:
        own = self._far.address if address == self._address else address
        listener = await self._far.transport.listen(own, accept)
        return _Listener(self._address, listener)

    async def dial(self, address: str, receiver: Receiver) -> Connection:
        return await self._near.dial(address, receiver)


class _Listener:
    def __init__(self, address: str, listener: Listener) -> None:
        self.address = address
        self.close = listener.close
