"""A holder that signs receipts and keeps nothing."""

from __future__ import annotations

from collections.abc import Callable

from capsa.core.claims import ClaimPart, make_receipt
from capsa.core.keys import DeviceKey
from capsa.core.messages import (
    PAYLOAD_SIZE_MAX,
    Claim,
    Claimed,
    Find,
    Found,
    Get,
    GetSeveral,
    Got,
    GotSeveral,
    Message,
    Pong,
    Put,
    PutDone,
)
from capsa.errors import NotFoundError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from tests.node.network import Network, noise, secret_of

EVE = DeviceKey(secret_of("device eve"))


def receipt_of(message: Claim, network: Network, **changes: object) -> bytes:
    """A right receipt for a claim, or one that `changes` make false."""
    part = ClaimPart.parse(message.part, network.home("eve").network)
    facts: dict[str, object] = {
        "key": EVE,
        "network": network.home("eve").network,
        "part_digest": part.digest,
        "ids": [part.blocks[index][0] for index in message.indexes],
        "nonce": message.nonce,
    }
    return make_receipt(**(facts | changes))  # type: ignore[arg-type]


class KeepsNothing:
    """Acknowledges everything, by receipts that hold, and answers `get` and `several` as told."""

    def __init__(
        self,
        network: Network,
        get: Callable[[Get], Answer],
        several: Callable[[GetSeveral], Answer] = lambda message: (GotSeveral((), ()), ()),
    ) -> None:
        self._network = network
        self._get = get
        self._several = several

    def __call__(self, session: Session, message: Message, payload: memoryview) -> Answer:
        if isinstance(message, Put):
            return PutDone(), ()
        if isinstance(message, Claim):
            return Claimed(receipt_of(message, self._network), ()), ()
        if isinstance(message, Find):
            return Found(tuple(range(len(message.ids)))), ()
        if isinstance(message, Get):
            return self._get(message)
        if isinstance(message, GetSeveral):
            return self._several(message)
        raise NotFoundError("It is not here.")


def gone(message: Get) -> Answer:
    raise NotFoundError("I never had it.")


GETS: dict[str, Callable[[Get], Answer]] = {
    "says it is gone": gone,
    "gives other bytes": lambda message: (Got(), (noise(4113, "other"),)),
    "gives nothing": lambda message: (Got(), ()),
    "gives as much as fits": lambda message: (Got(), (bytes(PAYLOAD_SIZE_MAX),)),
    "gives another kind of message": lambda message: (Pong(), ()),
    "fails by a bug": lambda message: (Got(), (bytes(-1),)),
}
