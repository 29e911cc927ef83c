"""Gossip over bad lines: what any node ever kept, all have in the end, whichever messages were lost, late or doubled.

Messages are made so small that sets are exchanged shard by shard, and blobs a few at a time.
"""

from __future__ import annotations

from dataclasses import dataclass

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from capsa.core.gossip import sync as gossip_module
from capsa.core.gossip.sync import Gossip
from capsa.core.members.roster import Roster
from capsa.core.messages import Sync
from capsa.core.signatures import encode_signed
from tests.core.gossip.cast import THINGS, contents, full_node, node, over_the_wire
from tests.variants import some

ROUNDS_MAX = 100
nodes = st.integers(0, 2)


@dataclass
class Message:
    """On its way; a reply is answered with no more than what the other side lacks."""

    sender: int
    receiver: int
    sync: Sync
    replies_left: int


class GossipMachine(RuleBasedStateMachine):
    """Three nodes, two of which know who the members are."""

    @initialize()
    def begin(self) -> None:
        self.nodes = [full_node(), full_node(), node()]
        self.kept: list[tuple[str, bytes]] = [
            ("statements", encode_signed(signed)) for signed in self.nodes[0].statements()
        ]
        self.under_way: list[Message] = []

    @rule(at=nodes, things=st.lists(st.sampled_from(THINGS), min_size=1, max_size=5))
    def say(self, at: int, things: list[tuple[str, bytes]]) -> None:
        """What a node passes over, since it does not know better yet, is not kept anywhere."""
        for group, blob in things:
            if self.nodes[at].learn(**{group: [blob]}):
                self.kept.append((group, blob))

    @rule(sender=nodes, receiver=nodes)
    def ask(self, sender: int, receiver: int) -> None:
        if sender != receiver:
            self.under_way.append(Message(sender, receiver, self.nodes[sender].offer(), replies_left=2))

    @rule(which=st.integers(0, 9), again=st.booleans())
    def deliver(self, which: int, again: bool) -> None:
        if which < len(self.under_way):
            message = self.under_way[which] if again else self.under_way.pop(which)
            receiver = self.nodes[message.receiver]
            receiver.absorb(over_the_wire(message.sync))
            if message.replies_left:
                answer = receiver.answer(message.sync)
                reply = Message(message.receiver, message.sender, answer, message.replies_left - 1)
                self.under_way.append(reply)

    @rule(which=st.integers(0, 9))
    def lose(self, which: int) -> None:
        del self.under_way[which : which + 1]

    @rule(at=nodes)
    def restart(self, at: int) -> None:
        """From what was kept of each kind."""
        statements, records, heads = contents(self.nodes[at])
        self.nodes[at] = fed([("statements", encode_signed(signed)) for signed in statements])
        for record in records:
            self.nodes[at].learn(records=[record.signed])
        for head in heads:
            self.nodes[at].learn(heads=[head.signed])
        assert contents(self.nodes[at]) == (statements, records, heads)

    @invariant()
    def nobody_knows_what_nobody_said(self) -> None:
        said = {blob for _, blob in self.kept}
        for one in self.nodes:
            statements, records, heads = contents(one)
            assert {*map(encode_signed, statements), *(r.signed for r in records), *(h.signed for h in heads)} <= said

    def teardown(self) -> None:
        """Each asks the next one, round by round, until all have what follows from everything that was kept."""
        expected = contents(fed(self.kept))
        for _ in range(ROUNDS_MAX):
            if all(contents(one) == expected for one in self.nodes):
                return
            self.under_way.clear()
            for number in range(len(self.nodes)):
                self.ask(number, (number + 1) % len(self.nodes))
            while self.under_way:
                self.deliver(0, again=False)
        raise AssertionError("they never become equal")


def fed(things: list[tuple[str, bytes]]) -> Gossip[Roster]:
    """A node that heard all this, statements first."""
    gossip = node()
    for group in ("statements", "records", "heads"):
        gossip.learn(**{group: [blob for kind, blob in things if kind == group]})
    return gossip


@pytest.fixture(autouse=True)
def small_messages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gossip_module, "BLOBS_SIZE_MAX", 1_500)
    monkeypatch.setattr(gossip_module, "LIST_MAX", 4)


def search(examples: int, steps: int) -> None:
    """Let hypothesis look for messages after which something is lost."""
    run_state_machine_as_test(GossipMachine, settings=settings(max_examples=examples, stateful_step_count=steps))


@pytest.mark.gate
def test_all_nodes_come_to_have_what_any_kept() -> None:
    search(examples=some(30), steps=20)


@pytest.mark.long
def test_all_nodes_come_to_have_what_any_kept_for_long() -> None:
    search(examples=800, steps=50)
