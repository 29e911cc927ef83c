"""A node that stops stores what it knew only in memory: no other node may be on at its next start."""

from __future__ import annotations

import asyncio
import time
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import apsw
import pytest
from msgspec.structs import replace

from capsa.api.runtime import SystemClock, ThreadWorkers
from capsa.core.control.commands import Greet
from capsa.core.control.members import PublishStatements
from capsa.core.ids import NodeId
from capsa.core.members import statements as st
from capsa.core.signatures import encode_signed
from capsa.errors import NoSpaceError
from capsa.node.peers.addresses import AddressBookStore
from capsa.node.state.tables import State
from tests.node.network import FAST, PATIENCE_SECONDS, live, until
from tests.node.stubs import stub_context

SELDOM = replace(FAST, announce=10 * PATIENCE_SECONDS)


@pytest.mark.gate
async def test_a_revocation_that_found_no_room_is_known_after_a_stop(tmp_path: Path) -> None:
    async with live(tmp_path, "") as network:
        await network.up("ann", timing=SELDOM)
        await network.up("ben")
        await network.acquainted("ann", "ben")
        await network.down("ben")
        ann, ben = network.owner("ann"), network.owner("ben")
        revocation = st.revoke(
            ann.signing, network.home("ann").network, subject=ben.owner, created=int(time.time()) + 1
        )
        async with network.client("ann") as client:
            with patch.object(State, "learnt", side_effect=NoSpaceError("It is full.")), pytest.raises(NoSpaceError):
                await client.link.ask(PublishStatements((encode_signed(revocation),)))
            assert (await client.link.ask(Greet())).members == 1
        await network.down("ann")
        await network.up("ann")
        async with network.client("ann") as client:
            assert (await client.link.ask(Greet())).members == 1


async def test_all_addresses_that_answered_are_stored_at_a_stop() -> None:
    """They are stored only once in a while, and the second comes within that while."""
    state, node = State(apsw.Connection(":memory:")), NodeId(bytes(32))
    with closing(ThreadWorkers()) as workers:
        context = stub_context(SimpleNamespace(timing=SELDOM), state=state, workers=workers, clock=SystemClock())
        before, after = AddressBookStore(context), AddressBookStore(context)

        async def has_first() -> bool:
            await after.open()
            return bool(after.memory.book.of(node))

        async with asyncio.TaskGroup() as tasks:
            running = tasks.create_task(before.run())
            before.memory.worked(node, "tcp://127.0.0.1:1")
            await until(has_first)
            before.memory.worked(node, "tcp://127.0.0.1:2")
            running.cancel()
        await after.open()
        assert after.memory.book.of(node) == ["tcp://127.0.0.1:2", "tcp://127.0.0.1:1"]
