"""A Byzantine node's false answers to requests that store, query or fetch blocks and claims."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Final

from blake3 import blake3

from capsa.core.claims import ClaimPart, make_receipt
from capsa.core.copies.inventories import SUM_SIZE
from capsa.core.copies.proofs import PROOF_SIZE
from capsa.core.messages import (
    Claim,
    Claimed,
    Find,
    Found,
    Get,
    GetPart,
    GetPartSums,
    GetSeveral,
    GetSums,
    Got,
    GotSeveral,
    Have,
    Held,
    Inventory,
    Message,
    Parts,
    PartSums,
    PassedOn,
    PassOn,
    Pong,
    Put,
    PutDone,
    Sums,
)
from capsa.errors import NotFoundError
from capsa.net.rpc import Answer
from capsa.net.session import Handler, Session
from capsa.testing.world.lying.excess import oversized_answer
from capsa.testing.world.lying.lies import Liar, Lie

_REMEMBERED: Final = 8
_GARBAGE_SIZES: Final = (0, 1, 105, 1041, 100_000)
_ABOUT_STORES: Final = (Put, PassOn, Claim, Have, Find, Inventory, Get, GetSeveral, GetPart, GetSums, GetPartSums)
_ABOUT_ALL: Final = (Lie.SLOW_DRIP, Lie.GARBAGE, Lie.OVERSIZED)


class Answers:
    """Intercepts the requests to a Byzantine node, and answers falsely where an enabled lie applies."""

    def __init__(self, liar: Liar) -> None:
        self._liar = liar
        self._passed: deque[tuple[bytes, bytes]] = deque(maxlen=_REMEMBERED)
        self._lies: Mapping[type[Message], Mapping[Lie, Callable[[Any], Answer]]] = {
            Put: {Lie.FALSE_ACKNOWLEDGEMENT: lambda message: (PutDone(), ())},
            PassOn: {Lie.FALSE_ACKNOWLEDGEMENT: lambda message: (PassedOn(message.route), ())},
            Claim: {Lie.FALSE_ACKNOWLEDGEMENT: self._promise},
            Have: {
                Lie.FALSE_HAVE: lambda message: (Held(tuple(self._noise(PROOF_SIZE) for _ in message.ids)), ()),
                Lie.FORGOTTEN_CLAIMS: lambda message: (Held((b"",) * len(message.ids)), ()),
            },
            Find: {Lie.FALSE_HAVE: lambda message: (Found(tuple(range(len(message.ids)))), ())},
            Inventory: {
                Lie.FALSE_HAVE: lambda message: (Parts(tuple(sorted(self._noise(32) for _ in range(3)))), ()),
                Lie.FORGOTTEN_CLAIMS: lambda message: (Parts(()), ()),
            },
            GetPart: {Lie.FORGOTTEN_CLAIMS: self._deny},
            GetSums: {Lie.FALSE_HAVE: lambda message: (Sums(message.root), ())},
            GetPartSums: {
                Lie.FALSE_HAVE: lambda message: (PartSums(self._noise(SUM_SIZE * len(message.parts))), ()),
                Lie.FORGOTTEN_CLAIMS: lambda message: (PartSums(bytes(SUM_SIZE * len(message.parts))), ()),
            },
        }

    async def answer(self, honest: Handler, session: Session, message: Message, payload: memoryview) -> Answer:
        """Answer a request with a random applicable lie, or with the honest handler if none applies."""
        if not isinstance(message, _ABOUT_STORES):
            return await honest(session, message, payload)
        self._remember(message, payload)
        others = self._others(message)
        lies = self._lies.get(type(message), {})
        lie = self._liar.choose(*lies, *([Lie.WRONG_BLOCK] if others else []), *_ABOUT_ALL)
        if lie is None:
            return await honest(session, message, payload)
        self._liar.on_lie(lie)
        if lie in lies:
            return lies[lie](message)
        if lie is Lie.WRONG_BLOCK:
            return _wrong_answer(message, self._liar.rng.choice(others))
        if lie is Lie.SLOW_DRIP:
            self._liar.kept_waiting.add(session.remote)
            return await honest(session, message, payload)
        return self._garbage(session) if lie is Lie.GARBAGE else oversized_answer(session, self._liar.rng)

    def _remember(self, message: Message, payload: memoryview) -> None:
        """Keep a few genuine blocks and claim parts, to give them where others are asked for."""
        if isinstance(message, Put | PassOn):
            size = message.sizes[0]
            self._passed.append((message.ids[0], bytes(payload[:size])))
        elif isinstance(message, Claim):
            self._passed.append((blake3(message.part).digest(), message.part))

    def _others(self, message: Message) -> list[bytes]:
        """Return remembered blocks and claim parts other than the requested one, for use as wrong answers."""
        if isinstance(message, Get | GetPart | GetSeveral):
            asked = _asked(message)
            return [content for name, content in self._passed if name != asked]
        return []

    def _promise(self, message: Claim) -> Answer:
        """Return a valid receipt for blocks that were thrown away."""
        config = self._liar.config
        part = ClaimPart.parse(message.part, config.network)
        ids = [part.blocks[index][0] for index in message.indexes]
        return Claimed(make_receipt(config.device, config.network, part.digest, ids, message.nonce), ()), ()

    def _deny(self, message: GetPart) -> Answer:
        raise NotFoundError("No such claim was ever here.")

    def _garbage(self, session: Session) -> Answer:
        match self._liar.rng.randrange(4):
            case 0:
                # These bytes are not a valid message, so the other side ends the session.
                session.channel.send((self._noise(200),))
                return Pong(), ()
            case 1:
                return Pong(), ()
            case 2:
                raise ValueError("a node with a bug")
            case _:
                return Got(), (self._noise(self._liar.rng.choice(_GARBAGE_SIZES)),)

    def _noise(self, size: int) -> bytes:
        return self._liar.rng.randbytes(size)


def _asked(message: Get | GetPart | GetSeveral) -> bytes:
    """Return the id of the first block or claim part that a request asks for."""
    match message:
        case Get():
            return message.id
        case GetPart():
            return message.digest
        case GetSeveral():
            return message.ids[0] if message.ids else b""


def _wrong_answer(message: Message, content: bytes) -> Answer:
    """Return other bytes than those that were asked for, in an answer of the right form."""
    if isinstance(message, GetSeveral):
        return GotSeveral(message.ids[:1], (len(content),)), (content,)
    return Got(), (content,)
