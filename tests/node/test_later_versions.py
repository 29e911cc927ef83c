"""Values of later versions in a home: kept over restarts, and read by the capsa that understands them."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path

import apsw
import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.core.gossip import statement_set
from capsa.core.gossip.values import digest_of
from capsa.core.keys import DeviceKey
from capsa.core.members.statements import NodeRecord, record
from capsa.core.messages import Sync
from capsa.core.signatures import encode_signed, sign
from capsa.node.members.membership import Members
from capsa.node.settings import NodeConfig
from capsa.node.state.tables import State
from tests.node.network import Network
from tests.node.stubs import members_of


class Home:
    """What one home knows, over one `state.db`."""

    def __init__(self, root: Path) -> None:
        self.config: NodeConfig = Network(root, asyncio.TaskGroup(), copies=1).config("ann")
        self.state = State(apsw.Connection(":memory:"))
        self.workers = ThreadWorkers()

    async def members(self) -> Members:
        """As after a start."""
        members = members_of(self.config, state=self.state, workers=self.workers)
        await members.open()
        return members

    def signed(self, kind: str, body: bytes, key: DeviceKey | None = None) -> bytes:
        return encode_signed(sign(key or self.config.device, kind, self.config.network, body))

    def record(self, incarnation: int) -> bytes:
        values = NodeRecord(self.config.owner, (), 1, 1, "", False, incarnation, "ann")
        return encode_signed(record(self.config.device, self.config.network, values))


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Home]:
    home = Home(tmp_path)
    yield home
    home.workers.close()


async def test_what_is_not_understood_is_told_again_after_a_restart(home: Home) -> None:
    members = await home.members()
    later = [home.signed("record", b"\x91\x03"), home.signed("head", b"\x91\x03"), home.signed("grant", b"\x91\x03")]
    oath = home.signed("oath", b"\x91\x03")
    await members.absorb(Sync(statements=(oath,), others=tuple(later)))
    members = await home.members()
    told = members.gossip.answer(Sync(others=()))
    assert set(told.others or ()) == set(later)
    assert oath in told.statements


async def test_a_later_capsa_understands_what_an_earlier_one_kept_for_it(home: Home) -> None:
    """As if this one were the later: the earlier one laid a record it could not read with the statements."""
    home.state.learnt([(digest_of(home.record(7)), home.record(7))], [], [])
    members = await home.members()
    assert members.gossip.answer(Sync()).records == (home.record(7),)
    await members.learn(records=[home.record(8)])
    assert (await home.members()).gossip.answer(Sync()).records == (home.record(8),)
    assert home.record(7) not in home.state.known()[0]


async def test_what_makes_room_leaves_the_disk_too(home: Home, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement_set, "UNREAD_SIZE_MAX", 4 * len(home.signed("oath", bytes(4))))
    members = await home.members()
    before = len(home.state.known()[0])
    for number in range(40):
        await members.absorb(Sync(statements=(home.signed("oath", number.to_bytes(4, "big")),)))
    assert len(home.state.known()[0]) == before + 4
    monkeypatch.setattr(statement_set, "UNREAD_SIZE_MAX", 0)
    await home.members()
    assert len(home.state.known()[0]) == before


async def test_a_damaged_value_in_the_state_takes_no_other_along(home: Home) -> None:
    damaged = [home.record(9)[:-1] + b"x", b"", home.signed("oath", b"")[:-1] + b"x"]
    home.state.learnt([(digest_of(blob), blob) for blob in damaged], [(home.config.node, home.record(3))], [])
    assert (await home.members()).gossip.answer(Sync()).records == (home.record(3),)
