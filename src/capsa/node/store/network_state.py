"""Back up the membership and all catalog heads to this node's S3 bucket, so that it suffices for a recovery.

The format is in `capsa.core.bucket.network_state`.
"""

from __future__ import annotations

import asyncio
import logging
import math
from typing import Final

from capsa.core.bucket.network_state import KEY_SIZE, NetworkState
from capsa.core.signatures import encode_signed
from capsa.errors import CapsaError
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.runtime import loop_time
from capsa.stores.bucket.network_state import list_network_states, replace_network_states

_LOOK_SECONDS: Final = 20.0
"""The interval between checks for changes to the network's state. A check sends no request to the bucket."""
_REST_SECONDS: Final = 300.0
"""The minimum pause after each upload of the network's state."""
_RETRY_SECONDS: Final = 1800.0
_LIST_SECONDS: Final = 86400.0
"""The interval at which the bucket is listed even without changes, in case the uploaded state was deleted."""
_ENDING_SECONDS: Final = 5.0

_log = logging.getLogger(__name__)


class NetworkStateWriter(Component):
    """Uploads the membership and all catalog heads to this node's bucket, so that the bucket suffices for a recovery.

    It writes only while this process already holds the bucket prefix, so a read-only command writes nothing.
    """

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        super().__init__(context)
        self._members = peers.members
        self._secrets = peers.secrets
        self._stored = ""
        """The fingerprint of the network state that is currently in the bucket."""
        self._list_at = -math.inf

    async def run(self) -> None:
        """Upload the network's state whenever it changes, and a last time when cancelled."""
        try:
            while True:
                await asyncio.sleep(_LOOK_SECONDS)
                try:
                    if await self._update():
                        await asyncio.sleep(_REST_SECONDS)
                except CapsaError as error:
                    _log.warning("storing the list of members in the bucket postponed: %s", error.message)
                    await asyncio.sleep(_RETRY_SECONDS)
        except asyncio.CancelledError:
            try:
                async with asyncio.timeout(_ENDING_SECONDS):
                    await self._update()
            except (CapsaError, TimeoutError) as error:
                reason = error.message if isinstance(error, CapsaError) else "The bucket did not answer in time."
                _log.warning("a recovery from the bucket alone may lack the latest changes: %s", reason)
            raise

    async def _update(self) -> bool:
        """Upload the membership and the catalog heads unless the bucket has them; return whether they were uploaded."""
        bucket, gossip, secrets = self._storage.bucket, self._members.gossip, self._secrets.held
        if bucket is None or not bucket.has_prefix:
            return False
        state = NetworkState(
            tuple(map(encode_signed, gossip.statements())),
            tuple(record.signed for record in gossip.records()),
            tuple(head.signed for head in gossip.heads()),
        )
        fingerprint = state.fingerprint(secrets)
        if fingerprint == self._stored and loop_time() < self._list_at:
            return False
        names = list(await list_network_states(bucket.requests))
        if is_new := not names or names[-1].fingerprint != fingerprint:
            await bucket.hold()
            await replace_network_states(bucket.requests, names, state, secrets, self._entropy.take(KEY_SIZE))
        self._stored, self._list_at = fingerprint, loop_time() + _LIST_SECONDS
        return is_new
