"""An owner with more devices than any one message or head names: reading, putting and recovering go on."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.client.catalog.current import Owner, ask_heads
from capsa.client.catalog.recovery import recover
from capsa.core.catalog.folds import MERGES_MAX
from capsa.core.catalog.heads import SEEN_MAX, Head, make_head
from capsa.core.ids import NetworkId
from capsa.core.keys import DeviceKey, OwnerKeys
from capsa.core.members import statements as st
from capsa.core.messages import LIST_MAX, Sync
from capsa.core.signatures import encode_signed
from tests.node.liar import lying
from tests.node.network import live, noise, secret_of, write

MANY = LIST_MAX + MERGES_MAX + 10
LONG = 20
"""Of their heads, those that need an answer of their own in tens."""


def crowd(keys: OwnerKeys, network: NetworkId) -> tuple[list[bytes], list[bytes]]:
    """Certificates and heads of many devices with empty catalogs; the first heads name very many others."""
    devices = sorted((DeviceKey(secret_of(f"night {number}")) for number in range(MANY)), key=lambda one: one.node)
    certificates = [encode_signed(st.certify(keys.signing, device, network, created=1)) for device in devices]
    heads = []
    for number, device in enumerate(devices):
        seen = {other.node: 1 for other in devices[:SEEN_MAX] if other != device} if number < LONG else {}
        head = make_head(
            keys,
            network,
            device=device.node,
            sequence=1,
            lamport=1,
            previous=None,
            root=None,
            entries=0,
            complete=None,
            seen=seen,
            created=1 + number,
        )
        heads.append(head.signed)
    return certificates, heads


@pytest.mark.full
async def test_a_machine_that_recovers_each_night_for_years_does_not_end_signing(tmp_path: Path) -> None:
    source = write(tmp_path / "note.bin", noise(10))
    async with live(tmp_path, "ann", copies=0) as network, lying(network, "eye", capacity=0) as eye:
        home = network.home("ann")
        certificates, heads = crowd(network.owner("ann"), home.network)
        for start in range(0, MANY, 400):
            await eye.ask("ann", Sync(statements=tuple(certificates[start : start + 400])))
        for batch in (heads[:LONG], heads[LONG : MANY // 2], heads[MANY // 2 :]):
            await eye.ask("ann", Sync(heads=tuple(batch)))
        async with network.client("ann") as ann:
            assert len(await ask_heads(ann.link)) == MANY
            owner = Owner(network.owner("ann"), home.network, home.node, 0)
            assert len((await recover(ann.link, owner)).unreadable) == 0
            for round_ in (1, 2):
                assert (await ann.put(source, f"key {round_}")).error is None
                left = [Head.parse(head, home.network) for head in await ask_heads(ann.link)]
                assert len(left) == MANY + 1 - round_ * MERGES_MAX
                [own] = [head for head in left if head.device == home.node]
                assert len(own.seen) == SEEN_MAX if round_ == 1 else len(own.seen) <= SEEN_MAX
            contents = await ann.files.catalog.contents()
            assert [view.path async for view in contents.scan()] == ["key 1", "key 2"]
