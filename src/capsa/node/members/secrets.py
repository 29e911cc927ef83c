"""The network secrets that a node holds: which to dial with, which to answer to, and which it lacks."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Sequence

import msgspec

from capsa.core.encoding import decode
from capsa.core.ids import OwnerId
from capsa.core.members.features import SECRETS
from capsa.core.members.secrets import ASKED_MAX, HELD_MAX, SECRET_SIZE, Rank, SecretOrder, commit, order_secrets
from capsa.net.identity import Peer, Standing
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members

_KEY = "network secrets"
_HEARD_MAX = 64


class _Held(msgspec.Struct, frozen=True, array_like=True):
    secrets: tuple[bytes, ...]


class NetworkSecrets(Component):
    """All secrets that this home ever had: they are in `state.db` before they are used.

    The one that the home was made with is in its file `keys/network`, too.
    """

    def __init__(self, context: NodeContext, members: Members) -> None:
        super().__init__(context)
        self._network = self._config.network
        self._members = members
        self._first = commit(self._config.network, self._config.secret)
        self._held = {self._first: self._config.secret}
        self._heard: dict[OwnerId | None, bytes] = {}
        """What each member told last that no known statement names. It is not kept: the statement comes by gossip."""
        self._saving = asyncio.Lock()
        self._seen = -1
        self._order = SecretOrder()
        self._sorted: tuple[bytes, ...] = (self._config.secret,)

    async def open(self) -> None:
        """Recall those taken since the home was made."""
        kept = await self._on_disk(self._state.value, _KEY)
        if kept is not None:
            size_max = HELD_MAX * (SECRET_SIZE + 8) + 8
            self._hold(decode(_Held, kept, size_max=size_max).secrets)

    @property
    def order(self) -> SecretOrder:
        """Return the network's secrets by the statements known now."""
        if self._seen != self._members.changes:
            self._seen = self._members.changes
            gossip = self._members.gossip
            self._order = order_secrets(gossip.statements(), gossip.roster, gossip.keeps)
            self._sort()
        return self._order

    @property
    def all(self) -> Sequence[bytes]:
        """Return all with which a session may begin, the newest first; at the end what others told."""
        return (*self.held, *(secret for secret in self._heard.values() if secret not in self._sorted))

    @property
    def held(self) -> tuple[bytes, ...]:
        """Return those that are kept, the newest first."""
        assert self.order is not None  # looks at statements that came since
        return self._sorted

    def known(self, commitments: Iterable[bytes]) -> list[bytes]:
        """Return those of these commitments that are held and that a known statement names."""
        order = self.order
        return [self._held[one] for one in commitments if one in self._held and one in order.ranks]

    def missing(self) -> tuple[bytes, ...]:
        """Return commitments of which the secret is not held, the newest first."""
        ranks = self.order.ranks
        newest = sorted(ranks, key=ranks.__getitem__, reverse=True)[:HELD_MAX]
        return tuple(commitment for commitment in newest if commitment not in self._held)[:ASKED_MAX]

    def standing(self, secret: bytes, features: Collection[str]) -> Standing:
        """Return what a session with a member is good for that this secret opened (`Authenticator.standing`)."""
        rank = self.order.rank(commit(self._network, secret))
        if secret in self._heard.values() or rank >= self.order.rank(commit(self._network, self.held[0])):
            return Standing.CURRENT
        if SECRETS in features:
            return Standing.OUTDATED
        return Standing.ENDED if rank < self.order.ended else Standing.CURRENT

    def hear(self, peer: Peer, secret: bytes) -> None:
        """Remember what a member told, until a statement shows whether it is a secret of the network."""
        if len(secret) == SECRET_SIZE and secret not in self.held:
            self._heard.pop(peer.owner, None)
            self._heard[peer.owner] = secret
            if len(self._heard) > _HEARD_MAX:
                del self._heard[next(iter(self._heard))]

    async def keep_heard(self) -> None:
        """Keep what others told if a statement names it now; raises as `keep`."""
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
        """Put the newest first; of those that no statement names, the one that the home was made with."""

        def place(commitment: bytes) -> tuple[Rank, bool]:
            return self._order.rank(commitment), commitment == self._first

        ordered = sorted(self._held, key=place, reverse=True)
        self._held = {commitment: self._held[commitment] for commitment in ordered[:HELD_MAX]}
        self._sorted = tuple(self._held.values())
