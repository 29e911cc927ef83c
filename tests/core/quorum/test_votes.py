"""Servers that follow the rules of the votes commit one head after the other, however their messages are delayed."""

from __future__ import annotations

import random
from dataclasses import dataclass, field
from itertools import pairwise, permutations

import pytest

from capsa.core.quorum.votes import Ballot, Proposal, Vote, bid, find_chosen, merge, propose, settlement

FIRST, SECOND, THIRD = (Ballot(number, b"x") for number in (1, 2, 3))


def test_the_order_of_votes_does_not_matter():
    votes = [Vote(THIRD), propose(Vote(), Proposal(FIRST, head=b"a")), Vote(SECOND), Vote(THIRD)]
    for order in permutations(votes):
        merged = Vote()
        for vote in order:
            merged = merge(merged, vote)
        assert merged == Vote(THIRD, SECOND, Proposal(FIRST, head=b"a"))


@pytest.mark.parametrize(
    ("vote", "is_committed", "expected"),
    [
        pytest.param(Vote(FIRST), True, None, id="the first commit"),
        pytest.param(Vote(SECOND, FIRST, Proposal(FIRST, True, b"a")), True, None, id="after a finished commit"),
        pytest.param(
            Vote(SECOND, FIRST, Proposal(FIRST, True, b"a")), False, Proposal(SECOND, False, b"a"), id="an open commit"
        ),
        pytest.param(
            Vote(THIRD, SECOND, Proposal(FIRST, True, b"a")), True, Proposal(THIRD, False), id="a ballot in between"
        ),
        pytest.param(
            Vote(SECOND, FIRST, Proposal(FIRST, False)), True, Proposal(SECOND, False), id="only a settlement"
        ),
    ],
)
def test_a_writer_settles_what_may_still_be_chosen(vote, is_committed, expected):
    assert settlement(vote, is_committed=is_committed) == expected


@dataclass
class Server:
    vote: Vote = field(default_factory=Vote)
    heads: set = field(default_factory=set)


class Cluster:
    """Servers whose commits are generators, which a test interleaves step by step, and abandons anywhere."""

    def __init__(self, size, rng):
        self.servers = [Server() for _ in range(size)]
        self.rng = rng
        self.built_on = {}
        """For each proposed head, the heads that its writer knew."""

    def hear(self, receiver, vote, heads):
        receiver.heads |= heads
        receiver.vote = merge(receiver.vote, vote)
        if len(self.servers) == 3 and (chosen := find_chosen(receiver.vote, vote)):
            receiver.heads.add(chosen)

    def round(self, server):
        others = [other for other in self.servers if other is not server]
        for other in self.rng.sample(others, len(self.servers) // 2):
            request = server.vote, set(server.heads)
            yield
            self.hear(other, *request)
            reply = other.vote, set(other.heads)
            yield
            self.hear(server, *reply)

    def choose(self, server, proposal):
        server.vote = propose(server.vote, proposal)
        yield from self.round(server)
        if server.vote.promised == proposal.ballot and proposal.head:
            server.heads.add(proposal.head)
        return server.vote.promised == proposal.ballot

    def commit(self, server):
        server.vote = bid(server.vote, self.rng.randbytes(8))
        ballot = server.vote.promised
        yield from self.round(server)
        if server.vote.promised != ballot:
            return
        earlier = settlement(server.vote, is_committed=server.vote.proposal.head in (b"", *server.heads))
        if earlier is None or (yield from self.choose(server, earlier)):
            self.built_on[head := self.rng.randbytes(8)] = set(server.heads)
            yield
            yield from self.choose(server, Proposal(ballot, head=head))


@pytest.mark.safety
@pytest.mark.parametrize("size", [2, 3, 4, 5])
def test_each_committed_head_builds_on_all_that_were_committed_before_it(size):
    commits = 0
    for seed in range(60):
        cluster = Cluster(size, rng := random.Random(seed))
        running = {}
        for _ in range(150):
            place = rng.randrange(size)
            if place not in running or rng.random() < 0.1:
                running[place] = cluster.commit(cluster.servers[place])
            for _ in range(rng.choice((1, 1, 3, 12))):
                if place in running and next(running[place], "ended"):
                    del running[place]
        committed = set().union(*(server.heads for server in cluster.servers))
        order = sorted(committed, key=lambda head: len(cluster.built_on[head]))
        for earlier, later in pairwise(order):
            assert cluster.built_on[later] == {earlier, *cluster.built_on[earlier]}, seed
        commits += len(order)
    assert commits > 300
