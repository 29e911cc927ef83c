"""Put the catalog commits of all servers into one order, so that each is decided on the result of those before it.

This is Paxos (Lamport, "Paxos Made Simple", 2001) on one register that is rewritten for each commit, as in CASPaxos
(Rystsov, 2018). The value is a signed catalog head, which nobody reads before it is chosen. A commit takes these steps:

1. *Prepare.* The writer bids a new ballot, and exchanges votes with a majority.
2. *Settle.* If an earlier proposal may still be chosen, the writer completes it or buries it (`settlement`).
3. *Accept.* The writer decides on the catalog, proposes its head, and exchanges votes with a majority again.

Servers send their whole votes, and `merge` them. So a majority has promised a ballot, or has accepted its proposal,
exactly if that ballot is still the highest after an exchange with that majority. A server keeps the highest proposal
even if it has promised a higher ballot. That is no acceptance, but it lets the servers hand their votes to new servers.

The callers must ensure two things. A vote is on the disk before it is sent or counted. And a server merges a vote only
when it has all catalog heads of the sender, so that a proposal never travels without the commits on which it builds.
No rule depends on a clock.
"""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.messages import Blob, Count

NONCE_SIZE: Final = 16


class Ballot(Struct, frozen=True, array_like=True, order=True):
    """The rank of one attempt to commit."""

    number: Count = 0
    nonce: Annotated[bytes, Meta(max_length=NONCE_SIZE)] = b""
    """Random bytes, so that no ballot is used twice, even by a server that has lost its disk."""


class Proposal(Struct, frozen=True, array_like=True, order=True):
    """A value that the owner of a ballot wants chosen. A ballot has at most two: a settlement, and then a commit."""

    ballot: Ballot = Ballot()
    is_final: bool = True
    """Whether this is the commit, after which nothing more is proposed under the ballot."""
    head: Blob = b""
    """The signed catalog head; empty for a proposal that only buries the earlier ones."""


class Vote(Struct, frozen=True, array_like=True):
    """All that one server knows of the ballots and proposals."""

    promised: Ballot = Ballot()
    """The highest ballot. The server accepts no proposal of a lower one."""
    outbid: Ballot = Ballot()
    """The second highest ballot."""
    proposal: Proposal = Proposal()
    """The highest proposal."""

    @property
    def is_accepting(self) -> bool:
        """Whether the server accepts its proposal. A proposal that a majority accepts is chosen."""
        return self.proposal.ballot == self.promised


def merge(ours: Vote, theirs: Vote) -> Vote:
    """Return a server's vote after it has heard another vote. The order and repetitions of votes do not matter."""
    ballots = {ours.promised, ours.outbid, theirs.promised, theirs.outbid}
    promised = max(ballots)
    return Vote(promised, max(ballots - {promised}, default=Ballot()), max(ours.proposal, theirs.proposal))


def bid(vote: Vote, nonce: bytes) -> Vote:
    """Return a server's vote with a new ballot of its own, which is higher than all that it knows."""
    return merge(vote, Vote(Ballot(vote.promised.number + 1, nonce)))


def propose(vote: Vote, proposal: Proposal) -> Vote:
    """Return a server's vote with a proposal of its own, whose ballot a majority has promised."""
    return merge(vote, Vote(proposal.ballot, proposal=proposal))


def settlement(vote: Vote, *, is_committed: bool) -> Proposal | None:
    """Return what must be chosen before the next commit is decided; None if no earlier proposal can still be chosen.

    `vote` is the writer's vote just after a majority has promised its ballot. `is_committed` says that the writer's
    catalog contains the head of the highest proposal, or that this proposal has no head.

    An uncommitted head may have been chosen, so it is completed. A proposal that the majority has not seen is buried.
    Otherwise it could take effect after a request that changed nothing, such as the deletion of a missing file.
    """
    if not is_committed:
        return Proposal(vote.promised, is_final=False, head=vote.proposal.head)
    if vote.proposal.is_final and vote.outbid <= vote.proposal.ballot:
        return None
    return Proposal(vote.promised, is_final=False)


def find_chosen(ours: Vote, theirs: Vote) -> bytes:
    """Return the signed head that two servers have chosen, provided that they are a majority; otherwise empty bytes."""
    is_chosen = ours.is_accepting and theirs.is_accepting and ours.proposal == theirs.proposal
    return ours.proposal.head if is_chosen else b""
