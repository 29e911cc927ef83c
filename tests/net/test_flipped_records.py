"""Every bit of a session's record, flipped once on the way: the session ends, and nothing of it is delivered."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from capsa.core.messages import Ping, Pong
from capsa.core.wire.records import RECORD_OVERHEAD, RECORD_SIZE_MAX
from capsa.errors import LostConnectionError, ProtocolError
from tests.net.all_transports import TRANSPORTS, TransportMaker
from tests.net.cast import Meddler, make_pool, running
from tests.net.line import Side, join, settle
from tests.variants import few

MESSAGE = b"the sea"
RECORD_SIZE = RECORD_OVERHEAD + 4 + len(MESSAGE)


@pytest.mark.gate
@pytest.mark.parametrize("bit", few(range(8), 2))
async def test_no_bit_of_a_record_may_change(bit: int) -> None:
    for place in range(RECORD_SIZE):
        near, far = Side("near"), Side("far")
        join(near, far, secure=True, room=RECORD_SIZE_MAX)
        await settle(near, far)
        near.send(MESSAGE)
        await asyncio.sleep(0)  # in which it leaves
        assert len(near.end.way) == RECORD_SIZE
        near.end.way[place] ^= 1 << bit
        near.send(bytes(RECORD_SIZE_MAX))  # for whoever waits for the rest of a longer record
        await settle(near, far)
        assert far.over and isinstance(far.error, ProtocolError)
        assert far.arrived == []


@pytest.mark.full
@pytest.mark.parametrize("maker", TRANSPORTS.values(), ids=TRANSPORTS)
async def test_no_byte_of_an_answer_may_change_on_any_transport(maker: TransportMaker, tmp_path: Path) -> None:
    place = -1  # of the byte that is changed in what the node sends; none at first

    def change(data: memoryview) -> bytes:
        sent = bytearray(data)
        if place >= 0:
            sent[place % len(sent)] ^= 0x10
        return bytes(sent)

    transport, address = maker(tmp_path)
    near, far = make_pool("near", transport), make_pool("far", Meddler(transport, change))
    async with running(near, far):
        listener = await far.listen(address)
        for wrong in range(2, 2 + RECORD_OVERHEAD):  # a wrong length only makes the other side wait
            place = -1
            session = await near.dial(listener.address)
            assert (await session.call(Ping(wrong), timeout=30)).body == Pong(wrong)
            place = wrong
            with pytest.raises(LostConnectionError):
                await session.call(Ping(wrong), timeout=30)
            await session.wait_closed()
