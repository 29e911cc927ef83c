"""What nodes show in a handshake to prove who they are, without a network around them."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import cache
from typing import Final

import apsw

from capsa.core.signatures import Signed, encode_signed
from capsa.net.identity import Peer, Role
from capsa.node.members.identity import Identity
from capsa.node.settings import NodeConfig
from capsa.node.state.tables import State
from capsa.testing.store_cast import TestClock
from tests.core.cast import seed
from tests.core.genuine import CAST, NETWORK
from tests.node.stubs import first_identity, members_of
from tests.stores.rigs import InlineWorkers

STATIC: Final = seed("static key")
"""Whose owner proves itself."""


def identity(name: str, credentials: Sequence[Signed]) -> Identity:
    """Who somebody is whose home has these statements."""
    config = NodeConfig(
        network=NETWORK,
        secret=seed("secret"),
        device=CAST.device(name),
        owner=CAST.owner(name),
        credentials=tuple(map(encode_signed, credentials)),
    )
    members = members_of(config, state=State(apsw.Connection(":memory:")), workers=InlineWorkers())
    asyncio.run(members.open())
    return first_identity(config, members, TestClock())


def judge() -> Identity:
    """The founder's node, which has heard of nobody yet: who dials it must show all, and is then known."""
    return identity("olga", CAST.statements[:2])


@cache
def proofs() -> dict[bytes, Peer]:
    """What a member and a joiner show when they dial, and what they are to be taken for."""
    joined = CAST.join("olga", "carl")
    credentials = {
        "anna": CAST.statements,
        "carl": [CAST.founding, CAST.invite("olga", "carl"), joined, CAST.certificate("carl")],
    }
    return {
        identity(name, credentials[name]).prove(Role.INITIATOR, STATIC): Peer(
            CAST.node(name), CAST.owner(name), admitted
        )
        for name, admitted in (("anna", True), ("carl", False))
    }
