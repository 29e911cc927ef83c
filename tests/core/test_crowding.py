"""Records and heads of one owner's devices: at the cap others lose nothing, and all nodes keep the same."""

from __future__ import annotations

from random import Random

import pytest

from capsa.core.catalog import heads
from capsa.core.catalog.heads import Head, newest
from capsa.core.gossip import sync
from capsa.core.gossip.values import Record
from capsa.core.keys import DeviceKey
from capsa.core.members.statements import certify
from capsa.core.messages import Sync
from tests.core.gossip.cast import (
    FOUNDER,
    FOUNDER_DEVICE,
    GUEST,
    NETWORK,
    bytes_of,
    chain_of,
    contents,
    exchange,
    full_node,
    record_of,
    seed,
    signed_heads,
)

DEVICES = [DeviceKey(seed(f"device {number}")) for number in range(6)]
CERTIFICATES = bytes_of(certify(GUEST.signing, device, NETWORK, created=6) for device in DEVICES)


def test_at_the_cap_of_records_the_devices_seen_last_stay(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sync, "RECORDS_MAX", 3)
    flood = [record_of(GUEST, device, incarnation=number + 1) for number, device in enumerate(DEVICES)]
    for order in (flood, flood[::-1]):
        node = full_node()
        node.learn(statements=CERTIFICATES, records=[record_of(FOUNDER, FOUNDER_DEVICE)])
        gone = {name for one in order for name in node.absorb(Sync(records=(one,))).gone}
        kept = {record.node for record in node.records()}
        assert kept == {FOUNDER_DEVICE.node, *(device.node for device in DEVICES[3:])}
        assert gone == {device.node for device in DEVICES[:3]}
        assert node.flooding() == {GUEST.owner}


@pytest.mark.gate
def test_at_the_cap_of_heads_the_newest_of_each_device_stay(monkeypatch: pytest.MonkeyPatch) -> None:
    chains = [chain_of(GUEST, device.node, 20, complete=15) for device in DEVICES[:3]]
    flood = [head for chain in chains for head in chain]
    honest = chain_of(FOUNDER, FOUNDER_DEVICE.node, 20)
    monkeypatch.setattr(heads, "HEADS_SIZE_MAX", 30 * len(chains[0][-1].signed))
    nodes = []
    for number in range(4):
        node = full_node()
        node.learn(statements=CERTIFICATES, heads=signed_heads(honest))
        sent = signed_heads(Random(number).sample(flood, len(flood)))
        for some in [sent] if number == 0 else [[one] for one in sent]:  # the first has all at once, as their home has
            node.absorb(Sync(heads=tuple(some)))
        nodes.append(node)
        assert sum(len(head.signed) for head in node.heads() if head.owner == GUEST.owner) <= heads.HEADS_SIZE_MAX
        assert node.flooding() == {GUEST.owner}
        assert newest(node.heads()) == {chain[-1].chain: chain[-1] for chain in (*chains, honest)}
    for node in (*nodes, *nodes):
        exchange(nodes[0], node)
        exchange(node, nodes[0])
    complete = {chain[-1].complete.digest for chain in chains if chain[-1].complete}
    for node in nodes:
        assert {head.digest for head in node.heads()} >= {head.digest for head in honest} | complete
        assert contents(node) == contents(nodes[0])


def test_what_is_refused_for_now_comes_again_and_repeated_old_heads_are_not_counted() -> None:
    node, chain = full_node(), chain_of(GUEST, DEVICES[0].node, 5, complete=1)
    node.learn(statements=CERTIFICATES)
    asked: list[Record | Head] = []

    def admits(value: Record | Head) -> bool:
        asked.append(value)
        return True

    for head in (chain[4], *chain[:3]):  # anybody can send somebody's old heads
        node.absorb(Sync(heads=(head.signed,)), admits)
    assert asked == [chain[4]]
    record = record_of(GUEST, DEVICES[0])
    refused = Sync(heads=(chain[3].signed,), records=(record,))
    assert not node.absorb(refused, lambda value: False)
    learned = node.absorb(refused)
    assert (learned.heads, len(learned.records)) == ((chain[3],), 1)
