"""What somebody should look at is said once in the log, and counted for `status`."""

from __future__ import annotations

import asyncio
from pathlib import Path

import apsw
import pytest
from msgspec.structs import replace

from capsa.api.runtime import ThreadWorkers
from capsa.core.catalog.heads import make_head
from capsa.core.health.diagnosis.network import check_node
from capsa.core.members import statements as st
from capsa.core.signatures import encode_signed
from capsa.node.members.membership import Members
from capsa.node.state.tables import State
from tests.node.network import Network, live
from tests.node.stubs import members_of


async def let_two_in(members: Members, network: Network) -> None:
    """Two nodes that did not know of each other admitted one each."""
    for name in ("cid", "dee"):
        invite, join, certificate = network.invitation(name, expires=0, invited_as="cid")
        admission = st.admit(
            network.device("ann"),
            network.home("ann").network,
            join_digest=st.digest(join),
            owner=network.owner(name).owner,
            admitted=1,
        )
        said = (invite, join, certificate, admission)
        await members.learn(statements=[encode_signed(each) for each in said])


async def fork(members: Members, network: Network) -> None:
    for created in (1, 2):
        head = make_head(
            network.owner("ann"),
            network.home("ann").network,
            device=network.node("ann"),
            sequence=1,
            lamport=0,
            previous=None,
            root=None,
            entries=0,
            complete=None,
            seen={},
            created=created,
        )
        await members.learn(heads=[head.signed])


async def test_an_invite_used_twice_and_a_fork_are_told_once(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    async with asyncio.TaskGroup() as tasks:
        network, workers, state = (
            Network(tmp_path, tasks, copies=1),
            ThreadWorkers(),
            State(apsw.Connection(":memory:")),
        )
        members = members_of(network.config("ann"), state=state, workers=workers)
        await members.open()
        assert (members.alarms(), members.forked()) == ([], set())
        for _ in range(2):
            await let_two_in(members, network)
            await fork(members, network)
        assert (len(members.alarms()), len(members.forked())) == (1, 1)
        assert [record.levelname for record in caplog.records] == ["WARNING", "WARNING"]
        assert "cid" in caplog.text and "dee" in caplog.text and network.node("ann").hex()[:8] in caplog.text
        put_out = st.revoke(
            network.owner("ann").signing, network.home("ann").network, subject=network.owner("dee").owner, created=2
        )
        await members.learn(statements=[encode_signed(put_out)])
        assert not members.alarms()
        workers.close()


async def test_status_counts_them(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network, network.client("ann") as ann:
        reply = await ann.status()
        assert (reply.alarms, reply.forks) == (0, 0)
        before = check_node(reply, refusal="", now=0)

        def told(**changes: int) -> list[str]:
            return [
                one.message for one in check_node(replace(reply, **changes), refusal="", now=0) if one not in before
            ]

        assert told(alarms=1, forks=1) == [
            "Two copies of a data directory were in use, and both changed its catalog (1 device).",
            "1 invite was used by more than one person.",
        ]
        [joining] = told(forks=1, joining=True)
        assert "The next backup or 'capsa put' merges what both stored" in joining
