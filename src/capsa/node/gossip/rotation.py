"""Rotate the network secret: apply a change that this node's owner signed, and pass new secrets between members."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence

from capsa.core.ids import NodeId
from capsa.core.members.secrets import (
    ChangeSecret,
    GetSecrets,
    SecretChanged,
    Secrets,
    TakeSecret,
    commit,
    read_change,
)
from capsa.core.messages import Pong
from capsa.core.signatures import decode_signed
from capsa.errors import CapsaError, RefusedError
from capsa.net.pool import Pool
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.context import Component, NodeContext
from capsa.node.gossip.gossiper import Gossiper
from capsa.node.members.membership import Members
from capsa.node.members.secrets import NetworkSecrets
from capsa.runtime import concurrently

_log = logging.getLogger(__name__)
_BACKOFF_INTERVALS_MAX = 64
"""The longest backoff between requests for a missing network secret, as a multiple of the gossip interval."""


class SecretExchange(Component):
    """Distributes new network secrets to other nodes, and fetches the secrets that this node has missed."""

    def __init__(
        self, context: NodeContext, pool: Pool, members: Members, secrets: NetworkSecrets, gossiper: Gossiper
    ) -> None:
        super().__init__(context)
        self._secrets = secrets
        self._pool = pool
        self._members = members
        self._gossiper = gossiper

    async def run(self) -> None:
        """Fetch missing network secrets until cancelled."""
        pause, lacked = 1, tuple[bytes, ...]()
        while True:
            await self._save_confirmed()
            missing = self._secrets.missing()
            pause, lacked = (min(2 * pause, _BACKOFF_INTERVALS_MAX) if missing == lacked else 1), missing
            if missing:
                await self._ask(missing)
            for _ in range(pause):
                await asyncio.sleep(self._timing.sync)
                if self._secrets.missing() != lacked:
                    break

    async def _save_confirmed(self) -> None:
        try:
            await self._secrets.save_confirmed()
        except CapsaError as error:
            # The secret stays in memory, and the next round tries to save it again.
            _log.warning("cannot keep the network's new secret: %s", error.message)

    async def _ask(self, missing: Sequence[bytes]) -> None:
        connected = sorted(self._pool.sessions)
        if not connected:
            return
        node = connected[int.from_bytes(self._entropy.take(4), "big") % len(connected)]
        try:
            reply = await self._pool.sessions[node].call(GetSecrets(tuple(missing)), timeout=self._timing.ask)
            wanted = set(missing)
            await self._secrets.keep(
                secret for secret in reply.body.secrets if commit(self._config.network, secret) in wanted
            )
        except CapsaError as error:
            _log.debug("got no secret from node %s: %s", node.hex()[:8], error.message)

    async def tell(self, session: Session, message: GetSecrets, payload: memoryview) -> Answer:
        """Answer a request for network secrets. A session that was opened with an old secret gets only the newest."""
        if message.commitments and not session.outdated:
            return Secrets(tuple(self._secrets.known(message.commitments))), ()
        return Secrets(tuple(self._secrets.known([commit(self._config.network, self._secrets.held[0])]))), ()

    async def take(self, session: Session, message: TakeSecret, payload: memoryview) -> Answer:
        """Accept a new network secret that a member sends."""
        self._secrets.hear(session.peer, message.secret)
        await self._save_confirmed()
        return Pong(), ()

    async def change(self, session: Session, message: ChangeSecret, payload: memoryview) -> Answer:
        """Apply and distribute a command's signed change of the network secret, if any, and report the state."""
        taken = 0
        if message.statement:
            change = read_change(decode_signed(message.statement))
            if change is None or (message.secret and commit(self._config.network, message.secret) != change.commitment):
                raise RefusedError("This is no change of the network's secret.")
            if message.secret:
                # The secret is saved before the change is announced, so that a crash cannot lose an announced secret.
                await self._secrets.keep([message.secret])
            await self._members.learn(statements=[message.statement])
            await self._gossiper.publish([message.statement])
            if message.secret:
                taken = sum(
                    await concurrently(self._hand_to(node, message.secret) for node in sorted(self._pool.sessions))
                )
        return SecretChanged(self._secrets.held[0], taken), ()

    async def _hand_to(self, node: NodeId, secret: bytes) -> bool:
        session = self._pool.sessions.get(node)
        if session is None or self._members.roster.owner_of(node) is None:
            return False
        try:
            await session.call(TakeSecret(secret), timeout=self._timing.ask)
        except CapsaError as error:
            _log.debug("node %s did not take the new secret: %s", node.hex()[:8], error.message)
            return False
        return True
