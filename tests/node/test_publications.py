"""What members publish, among real nodes: it is there while its owner is away, and only the owner can change it."""

from __future__ import annotations

import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.catalog.pages import PageRef
from capsa.core.control.members import PublishStatements
from capsa.core.ids import BlockId, ClaimId
from capsa.core.members import statements as st
from capsa.core.messages import Message
from capsa.core.publications import (
    ComparePublications,
    Folder,
    ListPublications,
    Mark,
    PublicationNames,
    Publications,
    Publish,
    PublishReply,
    SignedPublication,
    TradePublications,
    combine,
    sign_publication,
)
from capsa.core.signatures import encode_signed
from capsa.errors import IntegrityError, RefusedError
from capsa.net.rpc import Answer
from capsa.net.session import Session
from tests.node.liar import lying
from tests.node.network import FAST, PATIENCE_SECONDS, Client, Network, live, secret_of, until


def sign(network: Network, owner: str, *names: str, number: int = 1, device: str = "") -> SignedPublication:
    """A publication of an owner, of folders with these names."""
    node, listing = network.node(device or owner), PageRef(BlockId(bytes(32)), bytes(32), ClaimId(bytes(16)))
    folders = [Folder(name, name, Mark(node, 1), number, listing) for name in names]
    published = combine(())
    said = published.next(node, 0, folders)
    said = type(said)(said.version, said.device, number, said.created, said.seen, said.folders)
    return sign_publication(network.owner(owner).signing, network.home(owner).network, said)


async def publish(client: Client, value: SignedPublication) -> PublishReply:
    return await client.link.ask(Publish(value.signed))


async def known(client: Client, *, own: bool = False) -> set[bytes]:
    return set((await client.link.ask(ListPublications(own=own))).values)


async def all_know(network: Network, names: str, *values: SignedPublication) -> None:
    """Wait until the nodes of these keep exactly those publications."""
    for name in names.split():
        async with network.client(name) as client:

            async def knows(client: Client = client) -> bool:
                return await known(client) == {value.signed for value in values}

            await until(knows)


@pytest.mark.gate
async def test_a_publication_outlives_its_owners_node_and_restarts(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben cleo") as network:
        await network.down("cleo")
        value = sign(network, "ben", "films")
        async with network.client("ben") as client:
            assert await publish(client, value) == PublishReply(kept=True, told=1)
            assert await known(client, own=True) == {value.signed}
        await network.down("ben")
        await network.up("cleo")
        await all_know(network, "ann cleo", value)
        await network.down("cleo")
        await network.down("ann")
        await network.up("cleo")
        await all_know(network, "cleo", value)


@pytest.mark.gate
async def test_a_node_that_stops_stores_what_it_has_just_learnt(tmp_path: Path) -> None:
    """It stores news only once in a while, and the second comes within that while."""
    async with live(tmp_path, "ben") as network:
        await network.up("cleo", timing=replace(FAST, sync=10 * PATIENCE_SECONDS))
        await network.acquainted("ben", "cleo")
        for value in (sign(network, "ben", "films"), sign(network, "ben", "films", "books", number=2)):
            async with network.client("ben") as client:
                await publish(client, value)
            await all_know(network, "cleo", value)
        await network.end()
        await network.up("cleo")
        async with network.client("cleo") as client:
            assert await known(client) == {value.signed}


@pytest.mark.gate
async def test_an_older_value_never_replaces_a_newer_one(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben") as network:
        old, new = sign(network, "ben", "films"), sign(network, "ben", "films", "books", number=2)
        async with network.client("ben") as client:
            await publish(client, new)
            assert not (await publish(client, old)).kept
            other = sign(network, "ben", "films", number=3, device="ann")
            assert not (await publish(client, other)).kept  # it does not build on what is known
        await all_know(network, "ann ben", new)


@pytest.mark.gate
async def test_a_home_publishes_only_for_its_owner(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben") as network, network.client("ann") as client:
        with pytest.raises(RefusedError):
            await publish(client, sign(network, "ben", "films"))


@pytest.mark.gate
async def test_what_a_revoked_member_published_is_dropped(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben cleo") as network:
        value = sign(network, "ben", "films")
        async with network.client("ben") as client:
            await publish(client, value)
        await all_know(network, "ann cleo", value)
        ann = network.home("ann")
        signed = st.revoke(
            network.owner("ann").signing, ann.network, subject=network.owner("ben").owner, created=int(time.time()) + 1
        )
        async with network.client("ann") as client:
            await client.link.ask(PublishStatements((encode_signed(signed),)))
        await all_know(network, "ann cleo")


@pytest.mark.gate
async def test_a_liar_can_neither_forge_nor_bring_back_a_publication(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben") as network:
        old, new = sign(network, "ben", "films", "letters"), sign(network, "ben", "films", number=2)
        forged = new.signed.replace(b"films", b"filmz")
        async with network.client("ben") as client:
            await publish(client, new)
        await all_know(network, "ann ben", new)

        def lie(session: Session, message: Message, payload: memoryview) -> Answer:
            """Say that there is something else, and bring what is wrong."""
            if isinstance(message, ComparePublications):
                return PublicationNames(same=False, digests=(old.digest, secret_of("nothing"))), ()
            return Publications((old.signed, b"no publication", forged)), ()

        async with lying(network, "eve", lie) as eve:
            session = await eve.session("ann")
            with pytest.raises(IntegrityError):
                await session.call(TradePublications(values=(forged,)), timeout=10)
            own = sign(network, "eve", "lies")
            brought = TradePublications((new.digest,), (old.signed, b"no publication", own.signed))
            reply = await session.call(brought, timeout=10)
            assert reply.body == Publications((new.signed,))
            await all_know(network, "ann ben", new, own)
            assert any(isinstance(one, TradePublications) and old.digest in one.wanted for one in eve.asked)
