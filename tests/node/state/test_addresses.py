"""Nodes are found again at addresses that worked, when neither their records nor the command line name any that do."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from capsa.core.control import status as q
from tests.node.network import live, until


@pytest.mark.gate
async def test_a_member_is_found_again_after_a_restart_when_all_known_addresses_are_gone(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        here = network.address("ann")
        await network.up("ben", listen=())
        await network.acquainted("ann", "ben")

        async def stored() -> bool:
            with closing(sqlite3.connect(f"file:{tmp_path / 'ben' / 'state.db'}?mode=ro", uri=True)) as state:
                rows = state.execute("SELECT value FROM meta WHERE key='addresses'").fetchall()
            return any(here.encode() in value for (value,) in rows)

        await until(stored)
        await network.down("ann")
        await network.up("ann", listen=(here,), advertise=("tcp://127.0.0.1:1",))

        async def told() -> bool:
            async with network.client("ben") as ben:
                return all(line.addresses != (here,) for line in (await ben.link.ask(q.Peers())).nodes)

        await until(told)
        await network.down("ben")
        await network.up("ben", listen=(), bootstrap=())
        await network.acquainted("ann", "ben")
