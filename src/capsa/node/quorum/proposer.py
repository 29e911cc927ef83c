"""Have this node's next catalog head chosen by a majority of the servers (`capsa.core.quorum.votes`)."""

from __future__ import annotations

import asyncio
from typing import Final

from capsa.core.catalog.heads import Head
from capsa.core.quorum.votes import NONCE_SIZE, Ballot, Proposal, bid, propose, settlement
from capsa.errors import BusyError
from capsa.node.context import Component, NodeContext
from capsa.node.quorum.rounds import Rounds
from capsa.node.quorum.turns import Turn, Turns

_BIDS_MAX: Final = 10
_FIRST_PAUSE_SECONDS: Final = 0.05
"""The longest pause after a commit was first outbid. It doubles with each further time."""
_PAUSE_SECONDS_MAX: Final = 2.0


class Proposer(Component):
    """Runs the vote on one commit at a time. Only the holder of the head lock may use it."""

    def __init__(self, context: NodeContext, rounds: Rounds, turns: Turns) -> None:
        super().__init__(context)
        self._rounds = rounds
        self._turns = turns
        self._turn: Turn | None = None

    async def prepare(self, failures: int) -> tuple[Ballot, list[Head]]:
        """Win a ballot, and return it with the catalog heads on which the commit is to be decided.

        No earlier proposal can be chosen afterwards, unless its head is among these. `failures` is the number of times
        that the commit was outbid. Call `end_turn` in any case.

        Raises `NoQuorumError`, or `BusyError` if the other servers keep outbidding this one.
        """
        rounds = self._rounds
        self.end_turn()
        await self._pause(failures)
        self._turn = await self._turns.take(failures)
        for attempt in range(_BIDS_MAX):
            await self._pause(attempt)
            rounds.cast(bid(rounds.vote, self._entropy.take(NONCE_SIZE)))
            ballot = rounds.vote.promised
            listed = await rounds.complete_round()
            if rounds.vote.promised == ballot:
                earlier = settlement(rounds.vote, is_committed=rounds.is_proposal_committed())
                if earlier is None or await self.choose(earlier):
                    return ballot, await rounds.spread_heads(listed)
        raise BusyError("The other hosts keep committing first.", "Try again.")

    async def _pause(self, failures: int) -> None:
        """Let a rival finish, which may go ahead at the same time if it asks another server for its turns."""
        if failures:
            longest = min(_FIRST_PAUSE_SECONDS * 2 ** min(failures - 1, _BIDS_MAX), _PAUSE_SECONDS_MAX)
            await asyncio.sleep(longest * (1 + self._entropy.take(1)[0] / 256) / 2)

    async def choose(self, proposal: Proposal) -> bool:
        """Ask a majority to accept a proposal, and commit its head if they do; return whether they did.

        Otherwise, and after a `NoQuorumError`, the proposal may still be chosen, until a later ballot is prepared.
        """
        rounds = self._rounds
        rounds.cast(propose(rounds.vote, proposal))
        await rounds.complete_round()
        if rounds.vote.promised != proposal.ballot:
            return False
        if not rounds.is_proposal_committed():
            await rounds.learn((proposal.head,))
        return True

    def end_turn(self) -> None:
        """Let the next server commit."""
        if self._turn is not None:
            self._turns.end(self._turn)
            self._turn = None
