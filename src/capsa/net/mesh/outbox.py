"""Deliver the application's messages to other peers, a limited number at a time."""

from __future__ import annotations

import asyncio
from itertools import count
from typing import Final

from capsa.core.mesh.messages import Deliver, Purpose, Withdraw
from capsa.core.messages import PAYLOAD_SIZE_MAX
from capsa.errors import CapsaError, DeadlineError, LostConnectionError
from capsa.net.mesh.membership import Member, Membership
from capsa.net.rpc import RequestLimiter
from capsa.net.session import Session
from capsa.suppression import suppress_and_log

DELIVERIES_MAX: Final = 48
"""The maximum number of messages that may wait for one peer's application."""
DELIVERIES_SIZE_MAX: Final = 2 * PAYLOAD_SIZE_MAX
"""The maximum total bytes of the messages that may wait for one peer's application.

Like `DELIVERIES_MAX`, it is below a session's limit, so that pings, gossip and streams always get through.
"""


class Outbox:
    """Sends each message at most once. Every receiver has its own limit, so that a slow one delays no other."""

    def __init__(self, membership: Membership) -> None:
        self._membership = membership
        self._numbers = count()
        self._limiters: dict[Member, RequestLimiter] = {}

    async def deliver(
        self, member: Member, purpose: Purpose, payload: bytes, timeout: float | None, stream: bytes = b""
    ) -> memoryview:
        """Return once a message is in the receiver's inbox. For a request, wait for the encoded answer."""
        try:
            async with asyncio.timeout(timeout):
                return await self._deliver(member, Deliver(next(self._numbers), purpose, stream), payload)
        except TimeoutError:
            what = "answer the request" if purpose is Purpose.REQUEST else "take the message"
            raise DeadlineError(f"{member.peer.name} did not {what} within {timeout:g} s.") from None
        except LostConnectionError:
            raise LostConnectionError(
                f"The connection to {member.peer.name} was lost.", "The message may or may not have arrived."
            ) from None

    def forget(self, member: Member) -> None:
        """Discard the send limiter of a member that has left."""
        self._limiters.pop(member, None)

    async def _deliver(self, member: Member, message: Deliver, payload: bytes) -> memoryview:
        if (limiter := self._limiters.get(member)) is None:
            # This raises if the member has left, in which case a new limiter would never be removed.
            await self._membership.session_with(member)
            limiter = self._limiters.setdefault(member, RequestLimiter(DELIVERIES_MAX, DELIVERIES_SIZE_MAX))
        await limiter.enter(len(payload))
        session = None
        try:
            session = await self._membership.session_with(member)
            return (await session.call(message, (payload,), timeout=None)).payload
        except asyncio.CancelledError:
            # The withdrawal is spawned before the slot is released, so that it is sent before the next message.
            if session is not None:
                self._membership.spawn(_withdraw(session, message.number))
            raise
        finally:
            limiter.leave(len(payload))


async def _withdraw(session: Session, number: int) -> None:
    with suppress_and_log(CapsaError, reason="The end of a session withdraws all its messages."):
        await session.call(Withdraw(number), timeout=None)
