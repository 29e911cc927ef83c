"""The oversized messages and request floods that a Byzantine node sends."""

from __future__ import annotations

import asyncio
import random
from typing import Final

from msgspec.structs import replace

from capsa.core.members.statements import NodeRecord, invite, record
from capsa.core.messages import (
    BODY_SIZE_MAX,
    LIST_MAX,
    PAYLOAD_SIZE_MAX,
    Find,
    Found,
    Got,
    Inventory,
    Message,
    Parts,
    Request,
    Sync,
)
from capsa.core.signatures import encode_signed, sign
from capsa.core.wire.envelope import ENVELOPE_SIZE, Type
from capsa.errors import CapsaError
from capsa.net.rpc import REQUESTS_MAX, Answer
from capsa.net.session import Session
from capsa.node.settings import NodeConfig
from capsa.runtime import TaskGroup
from capsa.suppression import suppress_and_log
from capsa.testing.world.lying.lies import Liar
from capsa.testing.world.sources import START

_BURST: Final = 16
_NOISE_SIZE: Final = 2048


def _zero_filled_message(type_: Type, code: int, body: int, payload: int) -> bytes:
    """Return a message with a zero-filled body and payload of the given sizes (docs/specifications/protocol.md)."""
    head = bytes((type_, 0)) + code.to_bytes(2, "big") + bytes(4) + body.to_bytes(4, "big") + payload.to_bytes(4, "big")
    assert len(head) == ENVELOPE_SIZE
    return head + bytes(body + payload)


def oversized_answer(session: Session, rng: random.Random) -> Answer:
    """Answer a request with more than anybody may send."""
    ids = tuple(rng.randbytes(32) for _ in range(LIST_MAX + 1))
    match rng.randrange(4):
        case 0:
            return Parts(ids), ()
        case 1:
            return Found(tuple(range(LIST_MAX + 1))), ()
        case 2:
            session.channel.send((_zero_filled_message(Type.REPLY, Got.code, 1, PAYLOAD_SIZE_MAX + 1),))
        case _:
            session.channel.send((_zero_filled_message(Type.REPLY, Parts.code, BODY_SIZE_MAX + 1, 0),))
    return Got(), ()


def oversized_request(rng: random.Random) -> Request[Message]:
    """Return a request with more than the limits allow."""
    match rng.randrange(3):
        case 0:
            return Find(tuple(rng.randbytes(32) for _ in range(LIST_MAX + 1)))
        case 1:
            return Sync(statements=(bytes(128 * 1024 + 1),))
        case _:
            return Sync(records=(b"",) * (LIST_MAX + 1))


async def flood(session: Session, liar: Liar) -> None:
    """Send a peer a burst of statements, node records or requests, within the protocol's limits."""
    patience = liar.config.timing.ask
    match liar.rng.randrange(3):
        case 0:
            await session.call(Sync(statements=_statements(liar)), timeout=patience)
        case 1:
            await session.call(Sync(records=_records(liar.config)), timeout=patience)
        case _:
            async with TaskGroup() as group:
                for _ in range(REQUESTS_MAX):
                    group.create_task(_ask(session, patience))


async def _ask(session: Session, patience: float) -> None:
    with suppress_and_log(CapsaError, reason="The other side may refuse a flood of requests."):
        await session.call(Inventory(), timeout=patience)


def _statements(liar: Liar) -> tuple[bytes, ...]:
    """Return signed junk membership statements with which a malicious node floods a peer's gossip.

    They are of an unknown kind, which nodes pass on for a member. Invites are added if the owner's keys are available.
    """
    config, rng = liar.config, liar.rng
    made = [sign(config.device, "noise", config.network, rng.randbytes(_NOISE_SIZE)) for _ in range(_BURST)]
    if liar.keys is not None:
        one_times = [rng.randbytes(32) for _ in range(_BURST)]
        made += [invite(liar.keys.signing, config.network, one_time=key, created=int(START)) for key in one_times]
    return tuple(encode_signed(signed) for signed in made)


def _records(config: NodeConfig) -> tuple[bytes, ...]:
    """Return many signed announcements of this node, each with a higher version number, to flood a peer's gossip."""
    newest = int(START + asyncio.get_running_loop().time())
    values = NodeRecord(
        owner=config.owner,
        addresses=config.listen,
        capacity=config.capacity,
        free=config.capacity,
        zone=config.zone,
        full=False,
        incarnation=newest,
        name=config.name,
    )
    renewed = [replace(values, incarnation=newest + count) for count in range(_BURST)]
    return tuple(encode_signed(record(config.device, config.network, one)) for one in renewed)
