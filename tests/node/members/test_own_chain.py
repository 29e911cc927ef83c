"""A node tells the heads that it has signed from those of a copy of its data directory, however old they are."""

from __future__ import annotations

from types import SimpleNamespace

import apsw
import pytest

from capsa.core.catalog.heads import make_head
from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import OwnerKeys
from capsa.node.members.own_chain import CatalogChainStore
from capsa.node.state.claims import NEWEST
from capsa.node.state.tables import State
from tests.node.caring import Direct
from tests.node.stubs import stub_context

KEYS, NETWORK, NODE = OwnerKeys.from_entropy(bytes(32)), NetworkId(bytes(32)), NodeId(b"n" * 32)


def head(sequence, previous, created=0):
    fields = {"lamport": 0, "root": None, "entries": 0, "complete": None, "seen": {}, "created": created}
    return make_head(KEYS, NETWORK, device=NODE, sequence=sequence, previous=previous and previous.ref, **fields)


@pytest.mark.safety
async def test_shortened_marks_raise_no_false_alarm_and_hide_no_fork():
    state, heads = State(apsw.Connection(":memory:")), [None]
    chain = CatalogChainStore(
        stub_context(SimpleNamespace(node=NODE, owner=KEYS.owner, timing=None), workers=Direct(), state=state)
    )
    for sequence in range(1, 6):
        heads.append(head(sequence, heads[-1]))
        chain.own, values = chain.values_after(heads[-1], lambda _: True, ())
        state.change_values(values, ())
    state.set_value(NEWEST, heads[5].digest)

    await chain.shorten_marks([heads[4]])
    assert set(state.signed_heads.find_long(b"")) == {heads[4].digest, heads[5].digest}
    assert state.value(NEWEST) == heads[5].digest
    await chain.hear(heads[1:])
    assert not chain.own.unsettled
    await chain.hear([head(2, heads[1], created=1)])
    assert chain.own.unsettled
