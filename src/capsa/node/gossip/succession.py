"""Automatically countersign a member's takeover of the network's leadership, if this node's owner is a witness."""

from __future__ import annotations

import logging

from capsa.core.members.statements import confirm
from capsa.core.members.succession import objection
from capsa.core.signatures import encode_signed
from capsa.node.context import Component, NodeContext
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.members.membership import Members
from capsa.node.periodic import PeriodicWorker

_log = logging.getLogger(__name__)


class TakeoverWitness(Component):
    """Countersigns a member's valid request to take over the network's leadership.

    It does so only if this node's owner is a witness: a member whose confirmation counts
    (`capsa.core.members.succession`).
    """

    def __init__(self, context: NodeContext, members: Members, gossiper: Gossiper) -> None:
        super().__init__(context)
        self._members = members
        self._gossiper = gossiper
        self._said: dict[bytes, str] = {}

    async def run(self) -> None:
        """Examine pending leadership takeovers, and countersign the valid ones, until cancelled."""
        failure = "could not confirm who leads the network"
        await PeriodicWorker(self._confirm, pause=None, log=_log, failure=failure).run_on(self._members.ticks)

    async def _confirm(self) -> None:
        roster = self._members.roster
        succession = roster.succession
        if not succession.pending or not self._members.admitted:
            return
        for takeover in succession.pending:
            reason = objection(succession, takeover, witness=self._config.owner, members=roster.members)
            if self._said.get(takeover.digest) == reason:
                continue
            self._said[takeover.digest] = reason
            if reason:
                _log.info("does not confirm that an owner takes over: %s", reason)
                continue
            # The confirmation carries the takeover's time, so that signing it again after a restart gives the same
            # statement.
            signed = confirm(
                self._config.device, self._config.network, takeover=takeover.digest, created=takeover.body.created
            )
            self._gossiper.pass_on(await self._members.learn(statements=(encode_signed(signed),)), None)
