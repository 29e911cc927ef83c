"""A Byzantine node's false gossip about catalog heads: stale heads, and two heads with one sequence number."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from capsa.core.catalog.heads import NO_HEAD, Chain, Head, HeadRef, make_head, open_root
from capsa.core.keys import OwnerKeys
from capsa.core.messages import LIST_MAX, Sync
from capsa.errors import IntegrityError
from capsa.testing.world.lying.lies import Liar, Lie
from capsa.testing.world.sources import START

_DEVICES_MAX: Final = 256


class Heads:
    """Observes the catalog heads in gossip messages, and falsifies the outgoing ones."""

    def __init__(self, liar: Liar) -> None:
        self._liar = liar
        self._oldest: dict[Chain, Head] = {}
        self._own: Head | None = None
        """The lying node's own newest catalog head (signed root pointer), from which it forges conflicting heads."""

    def hear(self, sync: Sync) -> None:
        """Collect catalog heads (signed root pointers) from a gossip message, to replay or fork them later.

        It keeps the oldest head of each device, and the newest of the lying node.
        """
        for blob in sync.heads:
            with suppress(IntegrityError):
                head = Head.parse(blob, self._liar.config.network)
                if len(self._oldest) < _DEVICES_MAX or head.chain in self._oldest:
                    self._oldest[head.chain] = min(self._oldest.get(head.chain, head), head, key=_number)
                if head.device == self._liar.config.node:
                    self._own = max(self._own or head, head, key=_number)

    def distort(self, sync: Sync) -> Sync:
        """Return a gossip message with stale or forked catalog heads, if such a lie is enabled."""
        self.hear(sync)
        keys = self._liar.keys
        lie = self._liar.choose(*([Lie.OLD_HEAD] if self._oldest else []), *([Lie.FORKED_HEAD] if keys else []))
        if lie is Lie.OLD_HEAD:
            self._liar.on_lie(lie)
            return replace(sync, heads=tuple(head.signed for head in self._oldest.values()))
        if lie is Lie.FORKED_HEAD and keys is not None:
            self._liar.on_lie(lie)
            own = self._own or self._first(keys)
            return replace(sync, heads=(*sync.heads, own.signed, self._fork(own, keys).signed)[-LIST_MAX:])
        return sync

    def _first(self, keys: OwnerKeys) -> Head:
        """Sign a head (root pointer) of an empty catalog, for the lying node to fork if it has no real head yet."""
        return make_head(
            keys,
            self._liar.config.network,
            device=self._liar.config.node,
            sequence=1,
            lamport=0,
            previous=None,
            root=None,
            entries=0,
            complete=None,
            seen={},
            created=int(START),
        )

    def _fork(self, head: Head, keys: OwnerKeys) -> Head:
        """Return a conflicting catalog head with the same sequence number. The result is deterministic."""
        return make_head(
            keys,
            self._liar.config.network,
            device=head.device,
            sequence=head.sequence,
            lamport=head.lamport,
            previous=None if head.previous == NO_HEAD else HeadRef(head.sequence - 1, head.previous),
            root=open_root(head, keys),
            entries=head.entries,
            complete=head.complete,
            seen={seen.device: seen.sequence for seen in head.seen},
            created=int(START) - 1,
        )


def _number(head: Head) -> int:
    return head.sequence
