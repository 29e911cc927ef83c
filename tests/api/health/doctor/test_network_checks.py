"""What a node says, judged: real nodes in one process."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from capsa.api.health.doctor.network_checks import check_network
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.diagnosis.machine import DiskFacts
from tests.node.network import Network, live

ROOMY = DiskFacts(free=10**15, total=10**15)


async def findings_of(network: Network, name: str) -> dict[str, Finding]:
    findings = (await check_network(network.home(name).root, ROOMY)).findings
    return {finding.name: finding for finding in findings}


@pytest.mark.gate
async def test_a_member_at_whose_address_somebody_else_answers(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben", copies=1) as network:
        assert "member" not in await findings_of(network, "ann")
        address = network.address("ben")
        await network.down("ben")
        await network.up("cat", listen=(address,))
        await network.acquainted("ann", "cat")
        found = await findings_of(network, "ann")
        assert found["member"].level is Level.WARNING
        assert f"{address}, the address of ben" in found["member"].message
        assert found["peers"].level is Level.NOTE and "no answer from: ben" in found["peers"].message


@pytest.mark.full
async def test_what_is_advertised_is_dialled(tmp_path: Path) -> None:
    async with live(tmp_path, "ann", copies=0) as network:
        assert (await findings_of(network, "ann"))["addresses"].level is Level.NOTE
        await network.up("ben", listen=(), advertise=())
        assert "does not listen" in (await findings_of(network, "ben"))["addresses"].message
        await network.up("cat", advertise=(network.address("ann"),))
        wrong = (await findings_of(network, "cat"))["addresses"]
        assert wrong.level is Level.ERROR and network.address("ann") in wrong.message
        await network.up("dan", advertise=("tcp://127.0.0.1:1",))
        assert (await findings_of(network, "dan"))["addresses"].level is Level.WARNING


@pytest.mark.gate
async def test_a_newcomer_is_not_told_that_another_program_answers_at_its_address(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        network.newcomer("cid")
        await network.up("cid", bootstrap=())
        found = await findings_of(network, "cid")
        assert found["membership"].level is Level.WARNING
        assert "addresses" not in found


@pytest.mark.gate
async def test_the_addresses_of_others_are_tried(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as held:
        closed = f"tcp://127.0.0.1:{held.getsockname()[1]}"
    async with live(tmp_path, "ann") as network:
        here = network.address("ann")
        await network.down("ann")
        await network.up("ann", listen=(here,), advertise=(closed, "pigeon://loft:1", here))
        await network.up("ben")
        await network.acquainted("ann", "ben")
        found = await findings_of(network, "ben")
        assert found["roads"].level is Level.NOTE
        assert f"ann answers at {here}. Cannot connect to {closed}: Connection refused." in found["roads"].message
        assert "'pigeon://loft:1' is not an address that this node can use" in found["roads"].message
        assert (await findings_of(network, "ann"))["roads"].level is Level.OK
