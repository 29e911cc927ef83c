"""Statements that a command publishes: known to all others, and effective at once."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.client.members import publish, read_roster
from capsa.core.members.statements import revoke
from capsa.errors import IntegrityError
from tests.node.network import live, until


@pytest.mark.gate
async def test_revocation_reaches_all_and_ends_sessions(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben cat") as network:
        owner, founder, home = network.owner("ben").owner, network.owner("ann").signing, network.home("ann")
        async with network.client("ann") as ann, network.client("cat") as cat:
            keeps = (await read_roster(ann.link, home.network)).statements_to_keep(owner)
            assert await publish(ann.link, [revoke(founder, home.network, subject=owner, created=2, keeps=keeps)]) == 1

            async def is_out() -> bool:
                known = await read_roster(cat.link, home.network)
                return not known.is_member(owner) and await cat.alive() == ["ann", "cat"]

            await until(is_out)


@pytest.mark.gate
async def test_forged_statement_is_refused(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben") as network:
        owner, home = network.owner("ben").owner, network.home("ann")
        forged = replace(
            revoke(network.owner("ben").signing, home.network, subject=owner, created=2), signer=owner[::-1]
        )
        async with network.client("ann") as ann:
            with pytest.raises(IntegrityError):
                await publish(ann.link, [forged])
            assert (await read_roster(ann.link, home.network)).is_member(owner)
