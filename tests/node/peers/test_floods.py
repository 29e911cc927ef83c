"""A member who floods a node waits for its answers and is named, and others notice nothing."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from capsa.core.control.status import SlowedOwner
from capsa.core.members.statements import NodeRecord, record
from capsa.core.messages import Find, Sync
from capsa.core.peers import rate_limits
from capsa.core.peers.rate_limits import RATES, Rate, Work
from capsa.core.signatures import encode_signed
from tests.node.liar import lying, not_found
from tests.node.network import live

AT_ONCE = 1_000


@pytest.mark.gate
async def test_who_floods_is_slowed_down_and_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(rate_limits, "WAIT_SECONDS_MAX", 0.01)
    few = {**RATES, Work.REQUESTS: Rate(1e-6, AT_ONCE), Work.RECORDS: Rate(1e-6, 5)}
    monkeypatch.setattr("capsa.node.floods.RATES", few)
    async with live(tmp_path, "ann cid", copies=1) as network, lying(network, "ben", not_found) as ben:
        config = ben.config
        for number in range(1, 9):
            values = NodeRecord(config.owner, (), 0, 0, "", False, 2**40 + number, f"ben {number}")
            signed = encode_signed(record(config.device, config.network, values))
            await ben.ask("ann", Sync(records=(signed,)))
        async with network.client("ann") as ann, network.client("cid") as cid:
            assert (await ann.status()).slowed == (SlowedOwner(config.owner, "ben", ("records",)),)
            async with asyncio.TaskGroup() as group:
                for _ in range(AT_ONCE + 100):
                    group.create_task(ben.ask("ann", Find((bytes(32),))))
            status = await ann.status()
            assert [(one.owner, one.work) for one in status.slowed] == [(config.owner, ("records", "requests"))]
            assert (await cid.status()).slowed == (), "Ann passed on no more than she took in"
    assert caplog.text.count("sends more requests than members may") == 1
