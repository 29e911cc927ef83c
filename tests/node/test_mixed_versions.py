"""A network in which one member's node is of a later version, and holds nobody up."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import msgspec
import pytest
from blake3 import blake3

from capsa.core.catalog.heads import Head
from capsa.core.ids import BlockId, NodeId
from capsa.core.members import statements as st
from capsa.core.messages import Claim, GetPart, Ping, Pong, Put, Release, Sync
from capsa.core.signatures import encode_signed, sign
from capsa.errors import CapsaError, FormatError, NotMemberError
from capsa.net.identity import Peer
from capsa.node.peer_handlers import PeerHandlers
from tests.node.liar import Liar, lying
from tests.node.network import Network, live, noise, until, write


def later_values(network: Network, name: str) -> Sync:
    """What two versions later a member may say: a record and a head with further fields, and things unheard of."""
    owner, device, home = network.owner(name), network.device(name), network.home(name).network
    record = [owner.owner, [], 0, 0, "", False, 2**40, name, {"further": [1, None]}]
    head = [1, device.node, 1, 0, bytes(32), None, 0, None, [], 1, b"further"]
    encode = msgspec.msgpack.encode
    signed = [
        sign(device, "record", home, encode(record)),
        sign(owner.signing, "head", home, encode(head)),
        sign(owner.signing, "head", home, encode([3, "another form"])),
        sign(owner.signing, "revocation", home, encode([bytes(32), [], 1, "for a while"])),
    ]
    oaths = [sign(device, "oath", home, bytes([number]) * 1000) for number in range(20)]
    return Sync(statements=tuple(map(encode_signed, oaths)), others=tuple(map(encode_signed, signed)))


@pytest.mark.full
async def test_gossip_goes_on_beside_what_a_later_version_says(tmp_path: Path) -> None:
    """However much of it there is; and who comes later hears it from those who did not understand."""
    async with live(tmp_path, "ann bob") as network, lying(network, "eve") as eve:
        said = later_values(network, "eve")
        for name in ("ann", "bob"):
            await eve.ask(name, said)
        async with network.client("ann") as ann:
            stored = await ann.put(write(tmp_path / "file", noise(20_000)), "file", copies=1)
            assert stored.durable == 2
        await network.up("cid")
        await network.acquainted("ann", "bob", "cid")
        async with network.client("cid") as cid:
            assert await cid.get(stored, tmp_path / "back") == noise(20_000)

        async def all_told() -> bool:
            reply = await eve.ask("cid", Sync(others=()))
            return set(said.others or ()) <= {*reply.heads, *reply.records, *(reply.others or ())}

        await until(all_told)
        reply = await eve.ask("cid", Sync(others=()))
        assert not [head for head in reply.heads if Head.parse(head, eve.config.network).grown]


@pytest.mark.gate
async def test_claims_of_a_later_version_are_kept_as_they_came_and_end_as_others_do(tmp_path: Path) -> None:
    """An index that is made anew from the log knows them, too; one that must be understood is refused by itself."""
    async with live(tmp_path, "ann") as network, lying(network, "eve") as eve:
        owner, home, block, claim, nonce = network.owner("eve"), eve.config.network, noise(5_000), bytes(16), bytes(16)
        name = BlockId(blake3(block).digest())

        def part(version: int, number: int) -> bytes:
            item = [claim, 1, 0, name, [len(block)], "further"]
            body = msgspec.msgpack.encode([version, eve.node, number, [item], {"further": 1}])
            return encode_signed(sign(owner.signing, "claim", home, body))

        session = await eve.session("ann")
        await session.call(Put(claim, (name,), (len(block),)), (block,), timeout=10)
        with pytest.raises(FormatError):
            await session.call(Claim(part(3, 0), (0,), nonce), timeout=10)
        assert (await eve.ask("ann", Claim(part(1, 1), (0,), nonce))).missing == ()
        assert await eve.session("ann") is session

        await network.down("ann")
        (tmp_path / "ann" / "store" / "index.db").unlink()
        await network.up("ann")
        session = await eve.session("ann")
        reply = await session.call(GetPart(blake3(part(1, 1)).digest()), timeout=10)
        assert bytes(reply.payload) == part(1, 1)
        assert await eve.proven("ann", [name]) == 1
        release = sign(owner.signing, "release", home, msgspec.msgpack.encode([1, claim, "further"]))
        await eve.ask("ann", Release(encode_signed(release)))
        assert await eve.proven("ann", [name]) == 0


@pytest.mark.full
async def test_the_open_session_of_who_is_put_out_ends_when_that_is_known(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network, lying(network, "eve") as eve, lying(network, "fay") as fay:
        sessions = [await eve.session(name) for name in ("ann", "bob")]
        for session in sessions:
            assert (await session.call(Ping(), timeout=10)).body == Pong()
        out = st.revoke(
            network.owner("ann").signing, eve.config.network, subject=network.owner("eve").owner, created=2**40
        )
        await fay.ask("bob", Sync(statements=(encode_signed(out),)))
        for session in sessions:
            await session.wait_closed()
        await _refused(eve, "ann")
        assert await fay.ask("ann", Ping()) == Pong()


async def test_a_request_is_judged_by_todays_roster_whatever_the_handshake_said() -> None:
    """As on a session that is kept beside the one in use."""
    retired = []
    session = SimpleNamespace(peer=Peer(NodeId(bytes(32)), None, admitted=True), retire=lambda: retired.append(True))
    peers = Mock(members=SimpleNamespace(roster=SimpleNamespace(owner_of=lambda node: None)))
    handlers = PeerHandlers(Mock(), peers, Mock(), Mock(), Mock(is_hung_for_long=False))
    with pytest.raises(NotMemberError):
        await handlers.handle(session, Ping(), memoryview(b""))  # type: ignore[arg-type]
    assert retired


async def _refused(liar: Liar, name: str) -> None:
    with pytest.raises(CapsaError):
        await liar.ask(name, Ping())
