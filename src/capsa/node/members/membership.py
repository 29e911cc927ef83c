"""This node's view of the network: its members, their nodes' addresses and catalog versions, and who is online.

Facts only: sessions are in `capsa.node.peers.links`, the exchange with peers in `capsa.node.gossip.gossiper`.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.core.catalog.chains import leaves
from capsa.core.catalog.folds import NOT_MERGEABLE, MergedCatalogs, MergeProgress
from capsa.core.catalog.heads import Chain, Head, SequenceFloors, forked, keep, newest
from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.copies.placement import Candidate, NodeRankings
from capsa.core.encoding import encode
from capsa.core.gossip.sync import Gossip, Learned
from capsa.core.gossip.values import Record, Statement, UnknownValue, Value, check_value, digest_of
from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.choices import CopyRule
from capsa.core.members.features import latest_features
from capsa.core.members.roster import InviteConflict, Roster
from capsa.core.members.statements import Features, NodeRecord
from capsa.core.messages import Sync
from capsa.core.peers.absences import away_until
from capsa.core.peers.failure_detector import FailureDetector, NodeView, Settings
from capsa.core.peers.rumours import sign_rumour
from capsa.core.signatures import KIND_FOUNDING, decode_signed, encode_signed
from capsa.errors import DiskError, HomeError, IntegrityError, NoSpaceError
from capsa.node.context import Component, NodeContext
from capsa.node.floods import FloodGuard
from capsa.node.members.backed_up_heads import BackedUpHeads
from capsa.node.members.offers import OFFER, OfferedHeads
from capsa.node.members.own_chain import CatalogChainStore
from capsa.node.periodic import Ticks
from capsa.node.state.claims import NEWEST, PageChange
from capsa.runtime import loop_time, start_task, wait_uncancelled

_log = logging.getLogger(__name__)
_LEADS: Final = "leads"
_LEADS_MAX: Final = 64
_LEADS_SIZE_MAX: Final = 128 * 1024
_UNSAVED_MAX: Final = 256
"""The number of unsaved gossip updates above which they are combined into one."""
_OUTDONE_BATCH: Final = 64
"""The number of the owner's superseded catalog heads that are deleted together, so that no start has to verify them."""
_OUTDONE_MAX: Final = 4096
"""The most superseded heads that are remembered while nothing is saved. The next start deletes any others."""
_FOLDS: Final = "folds"
_FOLDS_SIZE_MAX: Final = 16 * 1024 * 1024


class _StoredFolds(Struct, frozen=True, array_like=True):
    """The saved record of how much of the other devices' catalogs is merged into this node's newest catalog."""

    folds: tuple[MergeProgress, ...]


class _StoredLeads(Struct, frozen=True, array_like=True):
    """The saved bootstrap addresses of the network, from contact cards that the owner entered, newest first."""

    addresses: tuple[str, ...]


class Members(Component):
    """This node's view of the network: its members, nodes and catalog heads. Changes are saved before they are used."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        config = context.config
        founding = next((blob for blob in config.credentials if decode_signed(blob).kind == KIND_FOUNDING), None)
        if founding is None or blake3(founding).digest() != config.network:
            raise HomeError(
                "This data directory is damaged: its file 'papers' lacks the founding statement.",
                "Restore it from a backup.",
            )
        self.founding = founding
        self.gossip = Gossip(founding, Roster.evaluate)
        """The state that nodes share by gossip: membership statements, node announcements and catalog heads.

        Treat it as read-only: `absorb` and `learn` add to it durably.
        """
        self.table = FailureDetector(
            config.node, Settings(), sign=lambda rumour: sign_rumour(config.device, config.network, rumour)
        )
        """The failure detector: which nodes are there."""
        self._listed: dict[NodeId, Record] | None = None
        self._orders: tuple[set[NodeId], NodeRankings] | None = None
        self._unsaved: list[Learned] = []
        self._being_saved: list[Learned] = []
        self._unsaved_values: dict[str, bytes] = {}
        self._outdone = deque[bytes](maxlen=_OUTDONE_MAX)
        """The digests of the owner's superseded catalog heads that are still in `state.db`, oldest first."""
        self._floors = SequenceFloors()
        self._folds = MergedCatalogs()
        self._leads: tuple[str, ...] = ()
        self.changes = 0
        """A counter that increases whenever membership statements are added or removed."""
        self.ticks = Ticks(self._timing.tick)
        self.on_change: Callable[[], None] = lambda: None
        """Called when the membership statements change, and when the record of a rejoined node arrives."""
        self._revoked: frozenset[NodeId] | None = None
        self._features: dict[NodeId, Features] | None = None
        self._own_heads: tuple[object, list[Head]] = None, []
        """The last result of `own_heads`, after the state from which it was computed."""
        self._behind: tuple[object, dict[NodeId, int]] = None, {}
        """The last result of `behind`, after the rollback protection from which it was computed."""
        self.chain = CatalogChainStore(context)
        self.offers = OfferedHeads(context)
        self.backed_up = BackedUpHeads(context)
        self.floods = FloodGuard(config.owner, self.name_of)
        self._warned: set[InviteConflict | Chain] = set()
        self._saving = asyncio.Lock()

    async def open(self) -> None:
        """Load the saved membership statements, node records and catalog heads from `state.db`."""
        statements, records, heads = await self._on_disk(self._state.known)
        self._floors = SequenceFloors(await self._on_disk(self._state.floors))
        await self.offers.open()
        await self.backed_up.open()
        if leads := await self._load_value(_LEADS, _StoredLeads, size_max=_LEADS_SIZE_MAX):
            self._leads = leads.addresses
        if stored := await self._load_value(_FOLDS, _StoredFolds, size_max=_FOLDS_SIZE_MAX):
            published = await self._on_disk(self._state.value, NEWEST) or b""
            self._folds = MergedCatalogs(published, {fold.head: fold.entries for fold in stored.folds})
        values = [value for blob in (*statements, *records, *heads) if (value := self._parse_saved(blob)) is not None]
        await self._on_disk(self.chain.recall, [value for value in values if isinstance(value, Head)])
        self.gossip.learn(statements=[*self._config.credentials, *self.chain.own.statements])
        self._note(self.gossip.take(values))
        self._warn()
        await self._delete_superseded(values)

    def _parse_saved(self, blob: bytes) -> Value | None:
        """Parse and verify a saved gossip value, which an older release may have stored unparsed; None if invalid."""
        try:
            value = check_value(blob, self._config.network)
        except IntegrityError:
            value = None
        if value is None:
            _log.warning("ignored an invalid value in state.db")
        return value

    async def _delete_superseded(self, values: Sequence[Value]) -> None:
        """Delete superseded gossip values from `state.db`.

        A currently excluded owner's catalog heads are kept, because they may be the last copies if that owner returns.
        """
        heads = [value for value in values if isinstance(value, Head)]
        outdone = {head.digest for head in heads} - {head.digest for head in keep(heads)}
        said = (digest_of(value.blob) for value in values if isinstance(value, Statement | UnknownValue))
        outdone |= {digest for digest in said if not self.gossip.keeps(digest)}
        # Older node records may be stored in the table of statements.
        newest_records = {record.signed for record in self.gossip.records()}
        outdone |= {digest_of(v.signed) for v in values if isinstance(v, Record) and v.signed not in newest_records}
        try:
            await self._on_disk(self._with_head_history(heads, self._state.forget), outdone)
        # Outdated values only waste some disk space.
        except (NoSpaceError, DiskError) as error:
            _log.warning("could not remove outdated values from state.db: %s", error.message)

    # --- facts

    @property
    def roster(self) -> Roster:
        return self.gossip.roster

    @property
    def admitted(self) -> bool:
        """Whether this node has been admitted to the network, and still belongs to a member."""
        return self.roster.owner_of(self._config.node) is not None

    def name_of(self, owner: OwnerId) -> str:
        """Return an owner's name for a log or a screen; without one, the beginning of the id."""
        return self.roster.name_of(owner) or owner.hex()[:8]

    def views(self) -> list[NodeView]:
        """Return the failure detector's state for each other node. Revoked nodes are omitted, not shown as vanished."""
        return [view for view in self.table.view(loop_time()) if self.roster.owner_of(view.node) is not None]

    def others(self) -> list[NodeId]:
        """Return the ids of all other nodes that have announced themselves to the network, online or not."""
        return [node for node in self.records_by_node() if node != self._config.node]

    def other_computers(self) -> set[NodeId]:
        """Return the other nodes that belong to this node's owner."""
        return {node for node in self.others() if self.roster.owner_of(node) == self._config.owner}

    def has_had_other_computers(self) -> bool:
        """Whether the owner has, or had, another computer that can change the catalog."""
        devices = (node for node, owner in self.roster.nodes.items() if owner == self._config.owner)
        return any(node != self._config.node for node in devices) or bool(self.revoked_devices())

    def records_by_node(self) -> Mapping[NodeId, Record]:
        """Return each member node's newest announcement of its addresses and capacity, including this node's.

        The same mapping object is returned until new gossip arrives.
        """
        if self._listed is None:
            self._listed = {record.node: record for record in self.gossip.records()}
        return self._listed

    def record(self, node: NodeId) -> NodeRecord | None:
        """Return the addresses, capacity and other details that a node has announced, or None if there are none."""
        record = self.records_by_node().get(node)
        return record.values if record else None

    def away_until(self, node: NodeId) -> int:
        """Return the Unix time until which a node has announced a planned absence, or 0 if none is in effect."""
        return away_until(self.record(node), self._clock.now())

    def addresses(self, node: NodeId) -> tuple[str, ...]:
        """Return where a node says it listens."""
        record = self.record(node)
        return record.addresses if record else ()

    def bootstrap(self) -> tuple[str, ...]:
        """Return where to look for the network while no member is connected."""
        return tuple(dict.fromkeys((*self._leads, *self._config.bootstrap)))

    def own_heads(self) -> list[Head]:
        """Return the catalog heads that must be read to list all the owner's files, sorted by device.

        That is the newest head of each device, unless its catalog is fully merged into this node's. A forked history
        contributes the head of each branch, because older branches may have entries that the newest lacks. Another
        device's branches come with the last fully replicated heads that they name, in case their own catalog pages
        reached no holder.
        """
        state = self.gossip.heads(), self.chain.own, self._folds
        if state != self._own_heads[0]:
            self._own_heads = state, self._find_own_heads()
        return self._own_heads[1].copy()

    def _find_own_heads(self) -> list[Head]:
        known = {head.digest: head for head in self.gossip.heads() if head.owner == self._config.owner}
        best = newest(known.values())
        own = best.get((self._config.owner, self.chain.own.device))

        def unmerged(heads: Iterable[Head]) -> list[Head]:
            return [head for head in heads if own is None or not self._folds.whole(own.digest, head)]

        split = forked(known.values())
        read = {head.digest: head for head in self.chain.own.branches}
        read |= {head.digest: head for chain in split for head in leaves(h for h in known.values() if h.chain == chain)}
        ours = self.chain.own.device, *self.chain.own.ended
        named = {head.complete for head in unmerged(read.values()) if head.device not in ours}
        read |= {head.digest: head for head in known.values() if head.ref in named}
        read |= {head.digest: head for head in best.values()}
        return sorted(unmerged(read.values()), key=lambda head: (head.device, head.sequence, head.digest))

    def earlier_heads(self, device: NodeId) -> list[Head]:
        """Return the heads on which readers fall back if a device's newest catalog lacks pages, newest first.

        These are its heads back to the last one that was fully replicated, and the older ones that targets had.
        """
        kept = keep(head for head in self.gossip.heads() if head.chain == (self._config.owner, device))
        older = (head for head in self.backed_up.of(device) if kept and head.sequence < kept[0].sequence)
        return sorted({*kept[1:], *older}, key=lambda head: (head.sequence, head.digest), reverse=True)

    def merged_among(self, heads: Iterable[Head]) -> list[Head]:
        """Return those of other devices' heads whose catalog entries are all contained in this node's catalog."""
        own = [one for one, _ in self.own_newest() if one.device == self.chain.own.device]
        return [head for head in heads if any(self._folds.whole(one.digest, head) for one in own)]

    def has_given_up(self, device: NodeId) -> bool:
        """Whether this node has concluded that pages of another device's newest catalog are lost on all nodes."""
        heads = [head for head, _ in self.own_newest() if head.device == device]
        return any(MergeProgress.giving_up(head) in self._folds.of(heads) for head in heads)

    def folds(self) -> tuple[MergeProgress, ...]:
        """Return how much of each of the owner's other catalogs has been merged into this node's catalog."""
        earlier = self._folds.of(head for device in set(self.revoked()) for head in self.earlier_heads(device))
        unmergeable = sorted((one for one in earlier if one.entries == NOT_MERGEABLE), key=lambda one: one.head)
        return (*self._folds.of(self.own_heads()), *unmergeable)

    def revoked(self) -> list[NodeId]:
        """Return the owner's revoked devices whose catalogs are not yet fully merged into this node's."""
        return [head.device for head in self.own_heads() if self.is_revoked(self._config.owner, head.device)]

    def is_revoked(self, owner: OwnerId, device: NodeId) -> bool:
        """Whether the owner has revoked a device, or never had it.

        A computer that was restored from a disk image writes its catalog under a second device id. That id is revoked
        together with the computer.
        """
        if self.roster.owner_of(device) != owner:
            return True
        return (home := self.home_of(device)) != device and home in self.roster.revoked_devices(owner)

    def home_of(self, device: NodeId) -> NodeId:
        """Return the computer that writes a catalog under a device id: usually the one with that id."""
        said = self.features().get(device)
        return NodeId(said.home) if said and said.home else device

    def features(self) -> Mapping[NodeId, Features]:
        """Return each device's newest statement of the features that it supports."""
        if self._features is None:
            self._features = latest_features(self.gossip.statements())
        return self._features

    def revoked_devices(self) -> frozenset[NodeId]:
        """Return the owner's revoked computers, whose files this node takes over; none if it is revoked itself."""
        if self._revoked is None:
            self._revoked = self.roster.revoked_devices(self._config.owner) if self.admitted else frozenset()
        return self._revoked

    def is_inherited(self, part: ClaimPart) -> bool:
        """Whether this node has taken over the blocks in `part` from a revoked computer of the same owner."""
        return part.owner == self._config.owner and part.home in self.revoked_devices()

    def has_inherited(self, node: NodeId, part: ClaimPart) -> bool:
        """Whether `node` is another of the owner's computers that has also taken over a revoked computer's blocks.

        That computer may drop its local copy of the blocks without notifying this node.
        """
        return self.is_inherited(part) and self.roster.owner_of(node) == part.owner

    def copy_rule(self, owner: bytes) -> CopyRule:
        """Return how many copies an owner's files are to have now."""
        return self.roster.copy_rule(owner)

    @property
    def own_name(self) -> str:
        """Return what this computer is called now."""
        return self.roster.new_name(self._config.owner, self._config.node) or self._config.name

    def is_own(self, part: ClaimPart) -> bool:
        """Whether this node must keep the blocks in `part` replicated: they are its own, or a revoked computer's.

        Only revoked computers of the same owner count.
        """
        return part.home == self._config.node or self.is_inherited(part)

    def own_newest(self) -> list[tuple[Head, Head | None]]:
        """Return each of the owner's devices' newest catalog head, and its last fully replicated head if known."""
        known = [head for head in self.gossip.heads() if head.owner == self._config.owner]
        by_chain = {(head.chain, head.ref): head for head in known}
        best = [head for _, head in sorted(newest(known).items())]
        return [(head, by_chain.get((head.chain, head.complete)) if head.complete else None) for head in best]

    def floor(self, device: NodeId) -> int:
        """Return the highest catalog sequence number ever seen from one of the owner's devices, or 0 if none."""
        return self._floors.sequences.get((self._config.owner, device), 0)

    def behind(self) -> dict[NodeId, int]:
        """Return the owner's devices whose newest catalog head is missing here, each with its sequence number."""
        # The floors are replaced whenever a head arrives.
        if self._behind[0] is not self._floors:
            best = {head.device: head.sequence for head, _ in self.own_newest()}
            floors = {key[1]: floor for key, floor in self._floors.sequences.items() if key[0] == self._config.owner}
            self._behind = self._floors, {one: floor for one, floor in floors.items() if best.get(one, 0) < floor}
        return self._behind[1].copy()

    def alarms(self) -> list[InviteConflict]:
        """Return the invites that let in several owners, of whom more than one is a member still."""
        return [
            alarm for alarm in self.roster.alarms if sum(self.roster.is_member(owner) for owner in alarm.owners) > 1
        ]

    def flooding(self) -> list[str]:
        """Return the names of the members who exceed their quota of statements, or have invited very many others."""
        return sorted(self.name_of(owner) for owner in self.gossip.flooding() | self.roster.crowding())

    def forked(self) -> set[Chain]:
        """Return the devices whose catalog history has forked: they signed several heads with one sequence number."""
        return forked(self.gossip.heads())

    def open_forks(self) -> set[Chain]:
        """Return the unrevoked devices with a forked catalog history.

        Remaining computers merge a revoked one's forks.
        """
        return {(owner, device) for owner, device in self.forked() if not self.is_revoked(owner, device)}

    def orders(self) -> NodeRankings:
        """Return the block placement ranking over all nodes, except those that are long absent without announcement."""
        absent = self.table.absent()
        # Nodes that have announced their absence stay in the placement, because they still hold their blocks.
        if absent:
            absent = {node for node in absent if not self.away_until(node)}
        if self._orders is None or self._orders[0] != absent:
            present = (record for node, record in self.records_by_node().items() if node not in absent)
            self._orders = (absent, NodeRankings(_as_candidate(record) for record in present))
        return self._orders[1]

    def joiner_credentials(self) -> list[bytes]:
        """Return the credentials with which this node requests admission: all except the founding statement."""
        return [blob for blob in self._config.credentials if blob != self.founding]

    # --- learning

    async def add_bootstrap_addresses(self, addresses: Sequence[str]) -> None:
        """Add a contact card's addresses to the bootstrap addresses, and save them if the disk allows."""
        self._leads = tuple(dict.fromkeys((*addresses, *self._leads)))[:_LEADS_MAX]
        self.ticks.note_change()
        try:
            await self._save_value(_LEADS, _StoredLeads(self._leads))
        except (NoSpaceError, DiskError) as error:
            _log.warning("could not store the addresses of a card: %s", error.message)

    async def absorb(self, sync: Sync) -> Learned:
        """Verify, merge and save a peer's gossip, and return what was new. Raises `ProtocolError` if it is invalid."""
        learned = await self.absorb_in_memory(sync)
        await self.save()
        return learned

    def answer(self, sync: Sync) -> Sync:
        """Build the reply to a gossip message, without the catalog heads that are not saved yet.

        The receiver takes a head in the reply as proof that this node stores it (`capsa.node.members.offers`).
        """
        reply = self.gossip.answer(sync)
        if not (unsaved := self._unsaved_heads()):
            return reply
        heads = tuple(head for head in reply.heads if head not in unsaved)
        return replace(reply, heads=heads, others=tuple(one for one in reply.others or () if one not in unsaved))

    def _unsaved_heads(self) -> set[bytes]:
        """Return the signed catalog heads that are known, but not yet on the disk."""
        return {head.signed for learned in (*self._being_saved, *self._unsaved) for head in learned.heads}

    async def absorb_in_memory(self, sync: Sync) -> Learned:
        """Verify and merge a peer's gossip like `absorb`, but leave saving it to a later call of `save`."""
        learned = self.gossip.absorb(self.offers.intercept(sync), self.floods.admits)
        self.floods.crowding(self.gossip.flooding())
        for head in learned.outdone:
            if head.owner == self._config.owner and head.sequence < self.floor(head.device):
                _log.debug("received an old head (number %d) of node %s again", head.sequence, head.device.hex()[:8])
        # The values are marked as unsaved before anything is awaited, because `answer` may be called meanwhile.
        self._apply(learned)
        await self.chain.hear((*learned.heads, *learned.outdone))
        return learned

    async def learn(
        self, *, statements: Sequence[bytes] = (), records: Sequence[bytes] = (), heads: Sequence[bytes] = ()
    ) -> Learned:
        """Merge and save signed gossip values from a local source, and return what was new."""
        learned = self.gossip.learn(statements=statements, records=records, heads=heads)
        self._apply(learned)
        await self.save()
        return learned

    async def publish(
        self,
        head: Head,
        claims: Sequence[bytes],
        withheld: Sequence[ReleaseNote],
        change: PageChange,
        news: Sequence[MergeProgress] = (),
    ) -> None:
        """Commit a new version of this node's catalog, and mark the puts that it records as finished, atomically.

        `head` is the catalog's signed root pointer, and `claims` identifies the puts. A put that stayed open would be
        mistaken for an interrupted one, and its blocks be unpinned. The transaction also saves `withheld`, the unpin
        requests that wait until the head is replicated; `change`, the changed catalog pages; and `news`, the progress
        of merging other devices' catalogs.

        Raises like `State.publish`, and then changes nothing. Once begun, it completes even if the caller is cancelled.
        """
        async with self.chain.changing:
            floors = self._floors.raised((head,))
            folds = self._folds.after(head.previous, head.digest, news)
            chain, values = self.chain.values_after(head, folds.has, map(digest_of, self.offers.confirmed))
            if self.offers.confirmed:
                values = {**values, OFFER: b""}
            folds = folds.only({each.digest for each in (*self.gossip.heads(), *chain.branches, *self.backed_up.heads)})
            if folds.taken != self._folds.taken:
                stored = _StoredFolds(
                    tuple(MergeProgress(digest, folds.taken[digest]) for digest in sorted(folds.taken))
                )
                values = {**values, _FOLDS: encode(stored)}
            job = start_task(
                self._on_disk(
                    self._with_head_history([head], self._state.publish),
                    head.digest,
                    head.signed,
                    claims,
                    floors.sequences,
                    withheld,
                    change,
                    values,
                )
            )
            try:
                await wait_uncancelled(job)
            finally:
                if not job.cancelled() and job.exception() is None:
                    self._note(self.gossip.take([head]))
                    self._folds, self.chain.own = folds, chain
                    self.offers.clear()
            job.result()

    def learn_soon(self, statements: Sequence[bytes]) -> None:
        """Merge verified membership statements in memory now, and save them with the next gossip exchange.

        A handshake cannot wait for the disk, and no later exchange repeats its statements, since both sides have them.
        """
        self._apply(self.gossip.absorb(Sync(statements=tuple(statements))))

    async def close(self) -> None:
        """Save any gossip that is only in memory, because of a handshake, a cancelled exchange or a full disk."""
        try:
            await self.save()
        except (NoSpaceError, DiskError) as error:
            # A full or failing disk must not prevent a clean shutdown.
            _log.warning("could not store what was learnt of the members: %s", error.message)

    def _apply(self, learned: Learned) -> None:
        """Let new gossip take effect in memory, and queue it for `save`."""
        self._note(learned)
        if learned.statements or learned.heads:
            self._warn()
        self._unsaved.append(learned)
        if len(self._unsaved) > _UNSAVED_MAX:
            self._unsaved = [self._without_superseded(_joined(self._unsaved))]

    def _without_superseded(self, learned: Learned) -> Learned:
        """Drop the unsaved heads and records that newer ones have replaced, which bounds them while the disk hangs."""
        unsaved = {head.digest for head in learned.heads}
        return replace(
            learned,
            records=tuple({record.node: record for record in learned.records}.values()),
            heads=tuple(head for head in learned.heads if self.gossip.keeps(head.digest)),
            replaced=tuple(head for head in learned.replaced if head.digest not in unsaved),
        )

    def save_soon(self, key: str, value: bytes) -> None:
        """Have the next `save` store a value in `state.db`, in one transaction with the gossip that is known now."""
        self._unsaved_values[key] = value

    async def save(self) -> None:
        """Wait until all known gossip is saved, because this node's replies rely on that.

        Anything that a full disk or a cancelled caller left unsaved is saved by the next call.
        """
        async with self._saving:
            self._being_saved, self._unsaved = self._unsaved, []
            values, self._unsaved_values = self._unsaved_values, {}
            try:
                if (owed := _joined(self._being_saved)) or owed.gone or values:
                    await self._store(owed, values)
            except BaseException:
                self._unsaved[:0] = self._being_saved
                self._unsaved_values = values | self._unsaved_values
                raise
            finally:
                self._being_saved = []

    async def _store(self, learned: Learned, values: Mapping[str, bytes]) -> None:
        """Write new gossip and the `values` of `save_soon` to `state.db`, and delete the superseded ones.

        Values in unknown formats are stored with the statements. The owner's old catalog heads go in batches.
        """
        statements = [(digest_of(blob), blob) for blob in (*map(encode_signed, learned.statements), *learned.others)]
        records = [(record.node, record.signed) for record in learned.records]
        heads = [(head.digest, head.signed) for head in learned.heads]
        replaced = (head.digest for head in learned.replaced if head.owner != self._config.owner)
        gone = [digest for digest in (*learned.gone, *replaced) if not self.gossip.keeps(digest)]
        floors = self._floors.sequences

        def write() -> None:
            self._state.learnt(statements, records, heads, floors, gone)
            self._state.change_values(values, ())

        await self._on_disk(self._with_head_history(learned.heads, write))

    def _with_head_history[**P](self, heads: Sequence[Head], write: Callable[P, None]) -> Callable[P, None]:
        """Wrap a database write so that its transaction also adds the newest of `heads` to the catalog history.

        It deletes a batch of the owner's superseded heads too. If it fails, the next start deletes them.
        """
        mine = [head for head in heads if self._storage.capacity or head.owner == self._config.owner]
        best = newest((*self.gossip.heads(), *mine)) if mine else {}
        arrived, now = [head for head in mine if best[head.chain].digest == head.digest], self._clock.now()
        outdone = self._take_outdone(heads)

        def both(*args: P.args, **kwargs: P.kwargs) -> None:
            write(*args, **kwargs)
            if outdone:
                self._state.forget(outdone)
            self._state.old_heads.add(arrived, now, lambda owner: [one for one in best.values() if one.owner == owner])

        return lambda *args, **kwargs: self._state.database.write(partial(both, *args, **kwargs))

    def _take_outdone(self, saving: Sequence[Head]) -> list[bytes]:
        """Return the digests of a batch of superseded heads to delete, if there are enough, and forget them.

        `saving` has the heads that the same transaction saves. While any other head is unsaved, nothing is returned,
        because a superseded head could then be the only one of its device on the disk.
        """
        if len(self._outdone) < 2 * _OUTDONE_BATCH or self._unsaved_heads() - {head.signed for head in saving}:
            return []
        digests = [self._outdone.popleft() for _ in range(_OUTDONE_BATCH)]
        return [digest for digest in digests if not self.gossip.keeps(digest)]

    def _note(self, learned: Learned) -> None:
        if learned:
            self.ticks.note_change()
        if learned.statements or learned.records or learned.others or learned.gone:
            self._listed = self._orders = None
        self._outdone += (head.digest for head in learned.replaced if head.owner == self._config.owner)
        if learned.statements or learned.gone:
            self.changes += 1
            self._revoked = self._features = None
            self.on_change()
        elif any(self.roster.has_rejoined(record.node) for record in learned.records):
            # A rejoined node appears in `others` only once its record has arrived, so that counts as a change too.
            self.on_change()
        # Only this owner's heads are used, so that no other member can raise the recorded sequence numbers, or add an
        # unlimited number of them.
        self._floors = self._floors.raised(head for head in learned.heads if head.owner == self._config.owner)
        for name in learned.gone:
            self.table.forget(NodeId(name))
        for record in learned.records:
            self.table.learn(record.node, record.values, loop_time())

    def _warn(self) -> None:
        """Log each new conflict once: an invite that admitted several owners, or a cloned data directory."""
        alarms, forks = self.alarms(), self.forked()
        for alarm in alarms:
            if alarm not in self._warned:
                _log.warning("one invite admitted several owners: %s", ", ".join(map(self.name_of, alarm.owners)))
        for owner, device in forks - self._warned:
            line = "two copies of a data directory have each changed its catalog: node %s of %s"
            _log.warning(line, device.hex()[:8], self.name_of(owner))
        self._warned |= {*alarms, *forks}


def _joined(many: Sequence[Learned]) -> Learned:
    """Combine several gossip updates into one."""
    return Learned(
        tuple(signed for one in many for signed in one.statements),
        tuple(record for one in many for record in one.records),
        tuple(head for one in many for head in one.heads),
        tuple(blob for one in many for blob in one.others),
        gone=tuple(digest for one in many for digest in one.gone),
        replaced=tuple(head for one in many for head in one.replaced),
    )


def _as_candidate(record: Record) -> Candidate:
    """Convert a node's record into a candidate for block placement."""
    values = record.values
    return Candidate(record.node, OwnerId(values.owner), values.zone, values.capacity, values.full)
