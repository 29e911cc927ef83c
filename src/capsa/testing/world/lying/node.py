"""A node that lies: a real `Node` whose messages are changed."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, cast

from capsa.core.ids import Buffer
from capsa.core.keys import OwnerKeys
from capsa.core.messages import Message, Request, Sync
from capsa.core.wire.envelope import Codec
from capsa.errors import CapsaError
from capsa.net.base import Transport
from capsa.net.channel import Channel, ChannelOwner
from capsa.net.rpc import Answer, Reply
from capsa.net.session import Handler, Session
from capsa.node.app import Node
from capsa.node.settings import NodeConfig
from capsa.runtime import TaskGroup
from capsa.suppression import log_suppressed
from capsa.testing.world.lying.answers import Answers
from capsa.testing.world.lying.drip import DrippingTransport
from capsa.testing.world.lying.excess import flood, oversized_request
from capsa.testing.world.lying.heads import Heads
from capsa.testing.world.lying.lies import Liar, Lie
from capsa.testing.world.members import Member

# The range of times for which a gossip message is left unanswered.
_DEAF_SECONDS: Final = (10.0, 60.0)
# The range of pauses between floods or oversized requests.
_PEACE_SECONDS: Final = (2.0, 30.0)


def _nothing(lie: Lie) -> None: ...


class LyingNode(Node):
    """A Byzantine node, which misbehaves in the ways listed in `lies`. While that is empty, the node is honest.

    `on_lie` is called for each lie; `keys` are its owner's, needed to fork heads.
    """

    def __init__(
        self,
        config: NodeConfig,
        *,
        lies: Container[Lie],
        rng: random.Random,
        on_lie: Callable[[Lie], None] = _nothing,
        keys: OwnerKeys | None = None,
        **seams: Any,
    ) -> None:
        """Create the node. `seams` has the remaining keyword arguments of `Node`, such as its disk and clock."""
        super().__init__(config, **seams)
        self._liar = Liar(config, keys, lies, rng, on_lie)
        self._answers = Answers(self._liar)
        self._heads = Heads(self._liar)

    @property
    def lies(self) -> Container[Lie]:
        """The misbehaviours that are currently enabled. They may be changed at any time."""
        return self._liar.lies

    @lies.setter
    def lies(self, lies: Container[Lie]) -> None:
        self._liar.lies = lies

    def _between_nodes(self) -> Mapping[str, Transport]:
        return {scheme: DrippingTransport(one, self._liar) for scheme, one in super()._between_nodes().items()}

    def _make_session(self, channel: Callable[[ChannelOwner], Channel], codec: Codec, handler: Handler) -> Session:
        return _LyingSession(self._liar, self._answers, self._heads, channel, codec, handler)


class _LyingSession(Session):
    """A session whose messages the liar changes."""

    def __init__(
        self,
        liar: Liar,
        answers: Answers,
        heads: Heads,
        channel: Callable[[ChannelOwner], Channel],
        codec: Codec,
        handler: Handler,
    ) -> None:
        super().__init__(channel, codec, self._answer)
        self._liar = liar
        self._answers = answers
        self._heads = heads
        self._honest = handler

    async def call[R: Message](
        self,
        message: Request[R],
        payload: Sequence[Buffer] = (),
        *,
        timeout: float | None,
        while_moving: bool = True,
        answer_size: int = 0,
    ) -> Reply[R]:
        if isinstance(message, Sync):
            message = cast("Request[R]", self._heads.distort(message))
        reply = await super().call(
            message, payload, timeout=timeout, while_moving=while_moving, answer_size=answer_size
        )
        if isinstance(reply.body, Sync):
            self._heads.hear(reply.body)
        return reply

    async def run(self) -> None:
        async with TaskGroup() as group:
            pestering = group.create_task(self._send_unsolicited())
            try:
                await super().run()
            finally:
                pestering.cancel()

    async def _answer(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Sync):
            self._heads.hear(message)
            if self._liar.choose(Lie.SLOW_DRIP, Lie.OLD_HEAD, Lie.FORKED_HEAD) is Lie.SLOW_DRIP:
                self._liar.on_lie(Lie.SLOW_DRIP)
                await asyncio.sleep(self._liar.rng.uniform(*_DEAF_SECONDS))
        body, content = await self._answers.answer(self._honest, session, message, payload)
        return self._heads.distort(body) if isinstance(body, Sync) else body, content

    async def _send_unsolicited(self) -> None:
        """Periodically send floods or oversized requests, for as long as the session is open."""
        while True:
            await asyncio.sleep(self._liar.rng.uniform(*_PEACE_SECONDS))
            lie = self._liar.choose(Lie.FLOOD, Lie.OVERSIZED)
            if lie is None:
                continue
            self._liar.on_lie(lie)
            try:
                if lie is Lie.FLOOD:
                    await flood(self, self._liar)
                else:
                    await super().call(oversized_request(self._liar.rng), timeout=self._liar.config.timing.ask)
            except CapsaError as error:
                log_suppressed(error, reason="The other side may refuse the request, or close the session.")


def lying(member: Member, lies: Container[Lie], rng: random.Random, on_lie: Callable[[Lie], None] = _nothing) -> Member:
    """Return the same member, whose node tells `lies` from its next start on, as long as there are any."""
    return replace(member, make_node=partial(LyingNode, lies=lies, rng=rng, on_lie=on_lie, keys=member.keys))
