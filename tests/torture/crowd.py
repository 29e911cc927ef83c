"""Strangers by the hundred at the port of a node, who do everything but a handshake; they stay until they are killed.

`python -m tests.torture.crowd HOST PORT OWN_ADDRESS...`, with a contact card of the network on stdin. They come from
several addresses, since a node bounds what one host may do.
"""

from __future__ import annotations

import asyncio
import os
import random
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import cycle, repeat
from typing import Final

from capsa.core.keys import Label
from capsa.core.members.cards import ContactCard, parse_card
from capsa.net.noise import Handshake

STRANGERS: Final = 300
_AGAIN_SECONDS: Final = 3.0
_PIECE_SECONDS: Final = 1.0


def first_message(card: ContactCard) -> bytes:
    """What a member would say first: its secret is on every card."""
    handshake = Handshake(
        True,
        static_private=os.urandom(32),
        ephemeral_private=os.urandom(32),
        secret=card.secret,
        prologue=Label.PROLOGUE.encode() + card.network,
    )
    message = handshake.write()
    return len(message).to_bytes(2, "big") + message


def manners(card: ContactCard) -> Iterator[Iterator[bytes]]:
    """What strangers send, a piece a second: nothing, single bytes, garbage, or a first message and then no more."""
    while True:
        yield repeat(b"")
        yield (bytes([byte]) for byte in first_message(card) + bytes(1000))
        yield repeat(random.randbytes(1000))
        yield iter([first_message(card), *[b""] * 1000])


async def stranger(host: str, port: int, own: str, pieces: Iterator[bytes]) -> None:
    """Connect, send the pieces, and stay until the node has had enough."""
    reader, writer = await asyncio.open_connection(host, port, local_addr=(own, 0))
    try:
        for piece in pieces:
            writer.write(piece)
            with suppress(TimeoutError):
                async with asyncio.timeout(_PIECE_SECONDS):
                    while await reader.read(4096):
                        pass
                    return
    finally:
        writer.close()


async def crowd(host: str, port: int, own_addresses: Sequence[str], card: ContactCard) -> None:
    """Strangers without end; who is sent away comes again, with other manners."""
    ways = manners(card)

    async def come_again(own: str) -> None:
        while True:
            with suppress(OSError):
                await stranger(host, port, own, next(ways))
            await asyncio.sleep(_AGAIN_SECONDS)

    async with asyncio.TaskGroup() as group:
        for _, own in zip(range(STRANGERS), cycle(own_addresses), strict=False):
            group.create_task(come_again(own))


if __name__ == "__main__":
    asyncio.run(crowd(sys.argv[1], int(sys.argv[2]), sys.argv[3:], parse_card(sys.stdin.readline().strip())))
