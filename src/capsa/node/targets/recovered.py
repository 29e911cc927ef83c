"""Remember whose data a recovery has taken in, so that this computer's other targets get that data, too.

The data of a revoked computer is inherited, and goes to all targets for that reason. A computer that was lost but never
revoked still counts as one that looks after its own data. So this computer *carries* its data for as long as nothing
shows that it is still in use: that is, until a member tells of a later catalog than the recovery has brought.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from capsa.core.catalog.heads import Head
from capsa.core.control.targets import DeviceMark
from capsa.core.ids import NodeId
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack

_RECOVERED: Final = "recovered catalogs"
_RECOVERED_SIZE_MAX: Final = 1024 * 1024


class _Stored(Struct, frozen=True, array_like=True):
    heads: tuple[DeviceMark, ...] = ()


class RecoveredComputers(Component):
    """Records which of the owner's computers were recovered onto this one, and up to which catalog version."""

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        super().__init__(context)
        self._members = peers.members
        self._sequences: dict[bytes, int] = {}

    async def open(self) -> None:
        stored = await self._load_value(_RECOVERED, _Stored, size_max=_RECOVERED_SIZE_MAX) or _Stored()
        self._sequences = {mark.device: mark.sequence for mark in stored.heads}

    async def note(self, heads: Iterable[Head]) -> None:
        """Record which versions of other computers' catalogs a recovery is about to import.

        Call this before the import. Otherwise these versions would look like new activity, as if the lost computers
        were still in use.
        """
        sequences = self._sequences.copy()
        for head in heads:
            sequences[head.device] = max(head.sequence, sequences.get(head.device, 0))
        if sequences != self._sequences:
            marks = tuple(DeviceMark(device, sequence) for device, sequence in sorted(sequences.items()))
            await self._save_value(_RECOVERED, _Stored(marks))
            self._sequences = sequences

    def carried(self) -> frozenset[NodeId]:
        """Return the owner's lost but unrevoked computers whose recovered data this one copies to its backup targets.

        Only a recovery can have brought the catalog of a computer that has never joined the network with a node.
        """
        members, owner = self._members, self._config.owner
        own = {self._config.node, members.chain.own.device, *members.chain.own.ended}
        return frozenset(
            head.device
            for head, _ in members.own_newest()
            if head.device not in own
            and not members.is_revoked(owner, head.device)
            and (
                members.record(members.home_of(head.device)) is None
                or head.sequence <= self._sequences.get(head.device, 0)
            )
        )
