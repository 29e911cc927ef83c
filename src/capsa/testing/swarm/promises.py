"""Check the copies that nodes have acknowledged to commands against the contents of the simulated disks.

A claim is a promise from the moment its copies are acknowledged until its release is signed, or its retention is over,
whichever is later.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from capsa.core.catalog.heads import Head
from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.control.claims import BATCH_SIZE, Adopt
from capsa.core.control.commands import (
    BlocksCommitted,
    Commit,
    CommitBlocks,
    Committed,
    EndClaims,
    HeadLockTaken,
    HeadPublished,
    Heads,
    HeadsReply,
    PublishHead,
    StoreBlocks,
)
from capsa.core.ids import BlockId, ClaimId, NetworkId, NodeId
from capsa.core.messages import Done, Message
from capsa.testing.swarm.disk_records import DiskRecords
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.sources import START
from capsa.testing.world.world import Host

_SHOWN: Final = 8


@dataclass(slots=True)
class Promise:
    """A node's acknowledgement that the blocks of one claim, in one claim part, have a number of durable copies."""

    home: NodeId
    claim: ClaimId
    part: bytes
    blocks: tuple[BlockId, ...]
    copies: int
    """The number of acknowledged copies. Like `wanted`, it includes the local copy."""
    wanted: int
    retain_until: int
    holders: tuple[frozenset[str], ...]
    """The simulated hosts that really had the data when it was acknowledged: a set for its claim and for each block."""

    def was_on(self, hosts: Collection[str]) -> bool:
        """Whether these simulated hosts together had all the promised data and its claim when it was acknowledged."""
        return not any(holders.isdisjoint(hosts) for holders in self.holders)


class Promises:
    """Observes the messages between commands and nodes, and checks acknowledged copies and catalog heads.

    `excused` names the hosts whose copies may be missing. `restored` names the hosts that were rolled back, whose
    catalog heads may therefore go back or fork.
    """

    def __init__(
        self,
        network: NetworkId,
        hosts: Callable[[], Collection[Host]],
        excused: Collection[str],
        disk_records: DiskRecords,
        *,
        restored: Collection[str] = (),
    ) -> None:
        self._network = network
        self._hosts = hosts
        self._excused = excused
        self._disk_records = disk_records
        self._restored = restored
        self._promises: dict[tuple[ClaimId, bytes], Promise] = {}
        self._released: dict[ClaimId, float] = {}
        self._ended: set[ClaimId] = set()
        self.batches = set[bytes]()
        """The id prefixes of the claims that were made for snapshots."""
        self.folders_count = False
        """Whether a snapshot's source file counts as its local copy, as it does for backups without a local copy."""
        self.forked = set[NodeId]()
        """The devices whose catalog may have forked, so that any node may see their sequence numbers go back."""
        self.ended_at = 0.0
        """The event loop time at which a node last accepted a release from a command."""
        self._given = defaultdict[str, set[BlockId]](set)
        self._sequences: dict[str, int] = {}
        self._heads: dict[tuple[NodeId, int], bytes] = {}
        self._newest: dict[tuple[str, NodeId], int] = {}

    def change_network(self, network: NetworkId) -> None:
        """Observe the owner in another network from now on. Its claim parts there have other digests."""
        self._network = network
        self._promises.clear()

    def kept(self, now: float) -> Iterator[Promise]:
        """Yield the acknowledged writes that must exist at the Unix time `now`: not released, or still retained."""
        for promise in self._promises.values():
            if promise.claim not in self._released or promise.retain_until > now:
                yield promise

    def claimed(self) -> list[Promise]:
        """Return the acknowledged claims for which no release was ever signed."""
        return [promise for promise in self._promises.values() if promise.claim not in self._released]

    def of(self, claim: ClaimId) -> list[Promise]:
        """Return the acknowledgements of a claim, one for each claim part."""
        return [promise for promise in self._promises.values() if promise.claim == claim]

    def binned(self, now: float, seconds: float) -> Iterator[Promise]:
        """Yield the acknowledged claims that were released less than `seconds` before `now`, and so must be in the
        bins.
        """
        for promise in self._promises.values():
            if self._released.get(promise.claim, 0.0) + seconds > now:
                yield promise

    def is_released(self, claim: ClaimId) -> bool:
        """Whether a release of the claim was ever signed."""
        return claim in self._released

    def is_ended(self, claim: ClaimId) -> bool:
        """Whether the owner's node has accepted a release of the claim."""
        return claim in self._ended

    def newest_of(self, device: NodeId) -> int:
        """Return the highest sequence number among a device's signed catalog heads; 0 if there is none."""
        return max((sequence for signer, sequence in self._heads if signer == device), default=0)

    @property
    def blocks(self) -> set[bytes]:
        """The ids of all blocks whose storage was ever acknowledged."""
        return {block for promise in self._promises.values() for block in promise.blocks}

    def unpromised(self, home: str) -> set[BlockId]:
        """Return the blocks that commands sent to a node, but whose claims were never acknowledged."""
        return self._given[home] - self.blocks

    # The following methods implement `capsa.testing.world.members.CommandObserver`.

    def asked(self, home: str, message: Message) -> None:
        """Record the blocks, releases and catalog commits in a simulated command's request, for checking invariants.

        `home` names the command's computer. Releases and catalog heads in the request count as signed from now on.
        """
        if isinstance(message, StoreBlocks):
            self._given[home].update(map(BlockId, message.ids))
        elif isinstance(message, CommitBlocks):
            self._given[home].update(ClaimPart.parse(message.part, self._network).ids)
        elif isinstance(message, EndClaims):
            self._release(message.release)
        elif isinstance(message, PublishHead):
            if message.complete:
                self._check_pages(home, message.written)
            for release in message.releases:
                self._release(release)
            head = Head.parse(message.head, self._network)
            known = self._heads.setdefault((head.device, head.sequence), head.digest)
            if known != head.digest and home not in self._restored:
                violated(Invariant.HEADS_GROW, f"{home} signed two heads with the number {head.sequence}")

    def answered(self, home: str, message: Message, answer: Message) -> None:
        """Observe a node's answer to a command, and check the copies and catalog heads that it reports."""
        match message, answer:
            case Commit() | CommitBlocks() | Adopt(), Committed() | BlocksCommitted():
                if isinstance(message, Adopt):
                    self.batches |= {
                        item.claim[:BATCH_SIZE] for item in ClaimPart.parse(message.part, self._network).items
                    }
                folder = [home] if self.folders_count and isinstance(message, Adopt) else []
                self._acknowledged(ClaimPart.parse(message.part, self._network), answer.durable, folder)
            case EndClaims(), Done():
                self._end([message.release])
            case PublishHead(), HeadPublished():
                self._end(message.releases)
            case _, HeadLockTaken():
                if answer.sequence <= self._sequences.get(home, 0) and home not in self._restored:
                    violated(Invariant.HEADS_GROW, f"{home} was given the number {answer.sequence} a second time")
                self._sequences[home] = answer.sequence
                self._see(home, answer.heads)
            case Heads(), HeadsReply():
                self._see(home, answer.heads)

    def _release(self, signed: bytes) -> None:
        now = START + asyncio.get_running_loop().time()
        for claim in self._claims_of(signed):
            self._released.setdefault(claim, now)

    def _end(self, releases: Collection[bytes]) -> None:
        if releases:
            self._ended.update(claim for release in releases for claim in self._claims_of(release))
            self.ended_at = asyncio.get_running_loop().time()

    def _claims_of(self, release: bytes) -> Sequence[ClaimId]:
        return ReleaseNote.parse(release, self._network).claims

    def _check_pages(self, home: str, written: Collection[bytes]) -> None:
        """Check that the new pages of a catalog head that is marked complete have all their copies."""
        complete = {claim for (claim, _), promise in self._promises.items() if promise.copies >= promise.wanted}
        if short := set(written) - complete:
            violated(Invariant.COPIES_EXIST, f"{home} calls a head complete of which {len(short)} pages are short")

    def _see(self, home: str, heads: Collection[bytes]) -> None:
        for signed in heads:
            head = Head.parse(signed, self._network)
            is_excused = home in self._restored or head.device in self.forked
            if head.sequence < self._newest.get((home, head.device), 0) and not is_excused:
                violated(Invariant.HEADS_GROW, f"{home} went back to head {head.sequence} of {head.device.hex()[:8]}")
            self._newest[home, head.device] = head.sequence

    def _acknowledged(self, part: ClaimPart, durable: Collection[int], folder: Collection[str]) -> None:
        for item, copies in zip(part.items, durable, strict=True):
            records = (part.digest, *item.ids)
            found = tuple(frozenset(self._disk_records.holders(record, self._hosts())) for record in records)
            self._promises[item.claim, part.digest] = Promise(
                part.home, item.claim, part.digest, item.ids, copies, item.copies + 1, item.retain_until, found
            )
            for record, hosts in zip(records, found, strict=True):
                if len(holders := {*hosts, *self._excused, *folder}) < copies:
                    violated(
                        Invariant.COPIES_EXIST,
                        f"{record.hex()[:_SHOWN]} was told to be on {copies} disks and is on {sorted(holders)}",
                    )
