"""Who gets in: those with the network's secret and a grant that nobody else has used; nobody else."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path

import pytest

from capsa.core.control import commands as c
from capsa.core.messages import Get, Inventory, Ping
from capsa.errors import CapsaError, NotMemberError
from capsa.net import pool
from tests.node.liar import lying
from tests.node.network import Network, live, until


async def refusal_of(network: Network, name: str) -> str:
    """Why a node that asks is not let in, once somebody has said so."""
    async with network.client(name) as client:

        async def refused() -> bool:
            return bool((await client.link.ask(c.Greet())).refusal)

        await until(refused)
        reply = await client.link.ask(c.Greet())
        assert not reply.admitted
        return reply.refusal


async def become_member(network: Network, name: str) -> None:
    async with network.client(name) as client:

        async def admitted() -> bool:
            return (await client.link.ask(c.Greet())).admitted

        await until(admitted)


@pytest.mark.gate
async def test_a_newcomer_with_an_invite_is_admitted_and_all_learn_of_it(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network:
        network.newcomer("cid")
        await network.up("cid")
        await become_member(network, "cid")
        await network.acquainted("ann", "bob", "cid")


@pytest.mark.gate
async def test_a_member_who_did_not_invite_admits_too(tmp_path: Path) -> None:
    """Inviting needs the inviter to be online no longer."""
    async with live(tmp_path, "ann bob") as network:
        bob = network.address("bob")
        network.newcomer("cid")
        await network.down("ann")
        await network.up("cid", bootstrap=(bob,))
        await become_member(network, "cid")
        await network.acquainted("bob", "cid")


@pytest.mark.gate
async def test_a_newcomer_with_nobody_online_comes_in_once_somebody_is(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        address = network.address("ann")
        await network.down("ann")
        network.newcomer("cid")
        await network.up("cid", bootstrap=(address,))
        async with network.client("cid") as cid:
            assert not (await cid.link.ask(c.Greet())).admitted
        await network.up("ann", listen=(address,))
        await become_member(network, "cid")


@pytest.mark.gate
async def test_a_silent_address_does_not_keep_a_newcomer_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An invite may name an address behind a router first, which never answers."""
    monkeypatch.setattr(pool, "DIAL_TIMEOUT_SECONDS", 3600.0)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        async with live(tmp_path, "ann") as network:
            network.newcomer("cid")
            await network.up("cid", bootstrap=(f"tcp://127.0.0.1:{silent.getsockname()[1]}", network.address("ann")))
            await become_member(network, "cid")


async def test_a_newcomer_is_told_why_no_address_works(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    async with live(tmp_path, "ann") as network:
        address = network.address("ann")
        await network.down("ann")
        network.newcomer("cid")
        await network.up("cid", bootstrap=(address,))

        async def told() -> bool:
            return f"no member of the network answers at {address}: Cannot connect to" in caplog.text

        await until(told)


@pytest.mark.gate
async def test_another_program_that_hangs_up_refuses_no_invite(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with live(tmp_path, "ann") as network, await asyncio.start_server(hang_up, "127.0.0.1", 0) as program:
        address = f"tcp://127.0.0.1:{program.sockets[0].getsockname()[1]}"
        network.newcomer("cid")
        await network.up("cid", bootstrap=(address,))

        async def told() -> bool:
            return f"{address}: The other side ended the connection during the handshake" in caplog.text

        await until(told)
        async with network.client("cid") as cid:
            assert not (await cid.link.ask(c.Greet())).refusal


async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await reader.read(1)
    writer.close()


@pytest.mark.gate
async def test_an_invite_lets_one_owner_in_and_refuses_the_second(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network:
        network.newcomer("cid")
        await network.up("cid")
        await become_member(network, "cid")
        await network.acquainted("ann", "bob", "cid")
        network.newcomer("thief", invited_as="cid")
        for member in ("ann", "bob"):
            await network.up("thief", bootstrap=(network.address(member),))
            assert "used" in await refusal_of(network, "thief")
            await network.down("thief")


@pytest.mark.gate
async def test_an_expired_invite_is_refused(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        network.newcomer("late", expires=1_000_000_000)
        await network.up("late")
        assert "expired" in await refusal_of(network, "late")


async def test_the_secret_alone_gets_no_session(tmp_path: Path) -> None:
    """A device with a certificate of its own owner, whom nobody granted anything."""
    async with live(tmp_path, "ann") as network:
        network.newcomer("stranger", invited=False)
        async with lying(network, "stranger", announced=False) as stranger:
            with pytest.raises(CapsaError):
                await stranger.ask("ann", Ping())
            assert not stranger.pool.sessions
        async with network.client("ann") as ann:
            assert await ann.alive() == ["ann"]


async def test_an_invite_alone_gets_a_session_for_admission_only(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        network.newcomer("cid")
        async with lying(network, "cid", announced=False) as cid:
            session = await cid.pool.dial(network.address("ann"))
            for ask in (Inventory(), Get(bytes(32)), Ping()):
                with pytest.raises(NotMemberError):
                    await session.call(ask, timeout=10)


async def test_a_grant_without_the_secret_gets_no_session(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        network.newcomer("cid", secret="guessed")
        async with lying(network, "cid", announced=False) as cid:
            with pytest.raises(CapsaError):
                await cid.pool.dial(network.address("ann"))


@pytest.mark.gate
async def test_a_member_admits_a_newcomer_that_appears_at_an_address_it_was_told(tmp_path: Path) -> None:
    """The newcomer knows no address: who invited it is behind a router, and connected to others."""
    async with live(tmp_path, "ann bob") as network:
        network.newcomer("cid")
        await network.up("cid", bootstrap=())
        address = network.address("cid")
        async with lying(network, "bob", announced=False) as other:
            with pytest.raises(NotMemberError, match="not a member of the network yet"):
                await other.pool.dial(address)  # whoever looks for members gets no session with it
        await network.down("cid")
        await network.down("ann")
        await network.up("ann", listen=(), bootstrap=(network.address("bob"), address), named=(address,))
        await network.acquainted("ann", "bob")
        await network.up("cid", listen=(address,), bootstrap=())
        await become_member(network, "cid")
        await network.acquainted("ann", "bob", "cid")
