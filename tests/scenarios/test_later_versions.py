"""One node of a grid writes what the others do not understand, more of it with each word: all goes on as ever."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import count
from typing import Final

import msgspec
import pytest
from msgspec.structs import replace as changed

from capsa.core.ids import Buffer
from capsa.core.messages import Message, Sync
from capsa.core.signatures import encode_signed, sign
from capsa.core.wire.envelope import Codec
from capsa.net.channel import Channel, ChannelOwner
from capsa.net.rpc import Answer, Reply
from capsa.net.session import Handler, Session
from capsa.node.app import Node
from capsa.node.settings import NodeConfig
from capsa.testing.world.members import Grid
from capsa.testing.world.world import World, simulate
from tests.scenarios.devices import listed, recovered, settle_again

_WORDS: Final = 2
"""New values of each kind in each list."""


class NewerNode(Node):
    """A node of a later version: what it says of itself has further fields, and there are kinds unheard of."""

    def _make_session(self, channel: Callable[[ChannelOwner], Channel], codec: Codec, handler: Handler) -> Session:
        return _NewerSession(self.config, channel, codec, handler)


class _NewerSession(Session):
    _numbers = count(1)

    def __init__(
        self, config: NodeConfig, channel: Callable[[ChannelOwner], Channel], codec: Codec, handler: Handler
    ) -> None:
        async def answer(session: Session, message: Message, payload: memoryview) -> Answer:
            body, content = await handler(session, message, payload)
            return self._newer(body), content

        super().__init__(channel, codec, answer)
        self._config = config

    async def call(
        self,
        message: Message,
        payload: Sequence[Buffer] = (),
        *,
        timeout: float,
        while_moving: bool = True,
        answer_size: int = 0,
    ) -> Reply:
        return await super().call(
            self._newer(message), payload, timeout=timeout, while_moving=while_moving, answer_size=answer_size
        )

    def _newer(self, message: Message) -> Message:
        if not isinstance(message, Sync):
            return message
        oaths = [self._signed("oath", next(self._numbers)) for _ in range(_WORDS)]
        others = [
            self._signed(kind, next(self._numbers)) for kind in ("grant", "record", "head") for _ in range(_WORDS)
        ]
        return changed(
            message, statements=(*oaths, *message.statements), others=(b"", *others, *(message.others or ()))
        )

    def _signed(self, kind: str, number: int) -> bytes:
        body = msgspec.msgpack.encode([number, "later", bytes(5_000)])
        return encode_signed(sign(self._config.device, kind, self._config.network, body))


@pytest.mark.full
def test_gossip_putting_listing_and_recovering_go_on_beside_a_newer_node() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat", "eve"], copies=2)
        grid.members["eve"] = replace(grid.members["eve"], make_node=NewerNode)
        await grid.gather()
        files = {f"key {number}": world.rng.randbytes(5_000) for number in range(3)}
        stored = await grid.put("ann", files)
        assert {one.durable for one in stored.values()} == {3}
        await asyncio.sleep(30)
        await grid.cut_power("ann")
        await settle_again(grid, "desk", of="ann", via="ben")
        assert (await recovered(grid, "desk")).answered >= 2
        assert await listed(grid, "desk") == {path: [content] for path, content in files.items()}
        await grid.put("desk", {"later": b"later"})

    simulate(main, seed=1)
