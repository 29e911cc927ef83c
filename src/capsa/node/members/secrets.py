"""The network secrets that a node holds: which to dial with, which to answer to, and which it lacks."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence

import msgspec

from capsa.core.encoding import decode
from capsa.core.ids import OwnerId
from capsa.core.members.secrets import ASKED_MAX, HELD_MAX, SECRET_SIZE, Rank, SecretOrder, commit, order_secrets
from capsa.net.identity import Peer
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members

_KEY = "network secrets"
_HEARD_MAX = 64


class _Held(msgspec.Struct, frozen=True, array_like=True):
    secrets: tuple[bytes, ...]


class NetworkSecrets(Component):
    """The current and past network secrets that this node knows. Each is saved in `state.db` before it is used.

    The secret with which the data directory was created is also in the file `keys/network`.
    """

    def __init__(self, context: NodeContext, members: Members) -> None:
        super().__init__(context)
        self._network = self._config.network
        self._members = members
        self._first = commit(self._config.network, self._config.secret)
        self._held = {self._first: self._config.secret}
        self._heard: dict[OwnerId | None, bytes] = {}
        """The last network secret from each member, kept in memory until a signed membership record confirms it."""
        self._saving = asyncio.Lock()
        self._seen = -1
        self._order = SecretOrder()
        self._sorted: tuple[bytes, ...] = (self._config.secret,)

    async def open(self) -> None:
        """Load the network secrets that were received after the data directory was created."""
        kept = await self._on_disk(self._state.value, _KEY)
        if kept is not None:
            size_max = HELD_MAX * (SECRET_SIZE + 8) + 8
            self._hold(decode(_Held, kept, size_max=size_max).secrets)

    @property
    def order(self) -> SecretOrder:
        """Return the ranking of the network's secrets by age, according to the known membership statements."""
        if self._seen != self._members.changes:
            self._seen = self._members.changes
            gossip = self._members.gossip
            self._order = order_secrets(gossip.statements(), gossip.roster, gossip.keeps)
            self._sort()
        return self._order

    @property
    def all(self) -> Sequence[bytes]:
        """Return all secrets that may open a session: the saved ones, newest first, and then the unverified ones."""
        return (*self.held, *(secret for secret in self._heard.values() if secret not in self._sorted))

    @property
    def held(self) -> tuple[bytes, ...]:
        """Return the saved network secrets, newest first."""
        # Reading `order` sorts the secrets again if new statements have arrived.
        assert self.order is not None
        return self._sorted

    def known(self, commitments: Iterable[bytes]) -> list[bytes]:
        """Look up saved network secrets by their hashes, and return those that a signed membership record confirms."""
        order = self.order
        return [self._held[one] for one in commitments if one in self._held and one in order.ranks]

    def missing(self) -> tuple[bytes, ...]:
        """Return the hash commitments of the announced network secrets that this node lacks, newest first."""
        ranks = self.order.ranks
        newest = sorted(ranks, key=ranks.__getitem__, reverse=True)[:HELD_MAX]
        return tuple(commitment for commitment in newest if commitment not in self._held)[:ASKED_MAX]

    def is_superseded(self, secret: bytes) -> bool:
        """Whether this node has a newer network secret than this one."""
        rank = self.order.rank(commit(self._network, secret))
        return secret not in self._heard.values() and rank < self.order.rank(commit(self._network, self.held[0]))

    def hear(self, peer: Peer, secret: bytes) -> None:
        """Remember an alleged network secret from a peer, until a signed membership record shows that it is genuine."""
        if len(secret) == SECRET_SIZE and secret not in self.held:
            self._heard.pop(peer.owner, None)
            self._heard[peer.owner] = secret
            if len(self._heard) > _HEARD_MAX:
                del self._heard[next(iter(self._heard))]

    async def save_confirmed(self) -> None:
        """Save the network secrets that peers sent, once a signed membership record has confirmed them.

        Raises `NoSpaceError` or `DiskError`.
        """
        if self._heard:
            named = [secret for secret in self._heard.values() if commit(self._network, secret) in self.order.ranks]
            if named:
                await self.keep(named)

    async def keep(self, secrets: Iterable[bytes]) -> None:
        """Keep secrets durably, and use them from then on; raises `NoSpaceError` or `DiskError`, and keeps none."""
        wanted = list(secrets)
        async with self._saving:
            new = [secret for secret in wanted if secret not in self._held.values()]
            if new:
                kept = (*new, *self.held)[:HELD_MAX]
                await self._save_value(_KEY, _Held(kept))
                self._hold(new)
        self._heard = {owner: secret for owner, secret in self._heard.items() if secret not in self._held.values()}

    def _hold(self, secrets: Iterable[bytes]) -> None:
        self._held |= {commit(self._network, secret): secret for secret in secrets}
        self._sort()

    def _sort(self) -> None:
        """Sort the known network secrets newest first, and drop those beyond `HELD_MAX`.

        Among those that no signed membership record announces, this data directory's original comes first.
        """

        def place(commitment: bytes) -> tuple[Rank, bool]:
            return self._order.rank(commitment), commitment == self._first

        ordered = sorted(self._held, key=place, reverse=True)
        self._held = {commitment: self._held[commitment] for commitment in ordered[:HELD_MAX]}
        self._sorted = tuple(self._held.values())
