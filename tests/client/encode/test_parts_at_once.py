"""Several parts of one upload are claimed at once; the least copies of any of them count."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import cast

from capsa.client.claim.signer import Block, OpenClaim, Signer
from capsa.client.encode.upload import Upload
from capsa.client.link import ControlClient
from capsa.core.claims import ClaimItem
from capsa.core.control.commands import Kept, Wanted
from capsa.core.ids import CLAIM_ID_SIZE, ClaimId, block_id
from capsa.core.messages import Request


class Home(Signer):
    """Takes every block, and finds two copies of the first part, then four of the second."""

    def __init__(self) -> None:
        self._both_asked = asyncio.Event()
        self._first_told = asyncio.Event()

    async def ask(self, message: Request[Kept | Wanted], payload: object = ()) -> Kept | Wanted:
        return message.reply_type()(())

    async def commit(self, number: int, items: Sequence[ClaimItem], *, wait: bool = True) -> list[int]:
        if number == 0:
            await self._both_asked.wait()
            self._first_told.set()
            return [2]
        self._both_asked.set()
        await self._first_told.wait()
        await asyncio.sleep(0)
        return [4]


async def test_a_later_part_with_more_copies_does_not_hide_one_with_fewer() -> None:
    home = Home()
    link, signer = cast(ControlClient, home), cast(Signer, home)
    async with Upload(link, signer, claim := OpenClaim(ClaimId(bytes(CLAIM_ID_SIZE)), 3), part_blocks=1) as upload:
        for data in (b"one", b"two", b"three"):
            upload.add([Block(block_id(data), memoryview(data))])
    assert claim.durable == 2
