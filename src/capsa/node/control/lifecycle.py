"""Answer the request about the conditions for lifecycle rules."""

from __future__ import annotations

import math

from capsa.core.control.lifecycle import CheckExpiry, ExpiryConditions
from capsa.core.store.collection import SKEW_SECONDS_MAX, Allowance
from capsa.net.rpc import Answer
from capsa.net.session import Handlers, Session
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack


class LifecycleHandlers(Component):
    """Tells a host what time it is for the purpose of expiry, and whether all hosts know lifecycle rules."""

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        super().__init__(context)
        self._members = peers.members
        self._servers = peers.servers
        self._clocks = peers.clocks
        self.handlers: Handlers = {CheckExpiry: self._check}

    async def _check(self, session: Session, message: CheckExpiry, payload: memoryview) -> Answer:
        clocks, roles = self._clocks, self._servers.roles()
        await clocks.ask()
        lead, now = await clocks.find_lead(), self._clock.now()
        behind, ahead = clocks.spread(now)
        servers = {node for node, role in roles.items() if role is not None and role.is_server}
        if clocks.has_other_servers():
            is_responsible = True
            is_confirmed = clocks.is_confirmed_by_servers(now)
            is_disputed = not is_confirmed
        else:
            # A laptop may have missed a change of the rules, and a server that has met no other cannot check its clock.
            is_responsible = servers <= {self._config.node} and not self._servers.is_unacquainted()
            is_confirmed = clocks.allowance(now) is Allowance.ALL
            is_disputed = not is_confirmed and lead > SKEW_SECONDS_MAX
        outdated = {node for node, role in roles.items() if role is None} - self._members.table.absent()
        return ExpiryConditions(
            is_responsible,
            is_disputed=is_disputed,
            is_confirmed=is_confirmed,
            earliest=max(0, math.floor(now - behind)),
            latest=max(0, math.ceil(now + ahead)),
            outdated=len(outdated - {self._config.node}),
        ), ()
