"""Sign an owner's claims, releases and catalog head again for another network, and switch the node's state to it.

Blocks, catalogs and snapshots do not depend on the network, so none is rewritten. The new claim parts and releases are
first appended to the store, where they have no effect: they repeat what the store has, and are not listed yet. Then one
transaction in `state.db` commits the change. So a crash leaves either the old network or the new one.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final, Self

from msgspec.structs import replace

from capsa.api.network_change.obstacles import NodeFacts, check_node, lost_claims_error
from capsa.core.catalog.chains import OwnChain, is_closed
from capsa.core.catalog.heads import Head, keep, make_head, newest, open_root
from capsa.core.claims import RELEASE_CLAIMS_MAX, ReleaseNote, make_part, make_release
from capsa.core.gossip.values import Record
from capsa.core.ids import NodeId
from capsa.core.keys import OwnerKeys
from capsa.core.members.carried import carry_statements
from capsa.core.members.former import NetworkIdentity
from capsa.core.members.roster import Roster
from capsa.core.signatures import decode_signed, encode_signed, sign_again
from capsa.errors import IntegrityError, NotFoundError
from capsa.node.context import Component, NodeContext
from capsa.node.copies.inheritance_search import values_of_local_search
from capsa.node.copies.last_count import read_acknowledged_catalogs
from capsa.node.members.membership import Members
from capsa.node.members.own_chain import sequence_key, values_of_new_chain
from capsa.node.state.network_change import NewNetworkState, change_network
from capsa.node.targets.registry import TargetRegistry
from capsa.runtime import flat_task_group, in_parallel

_PARTS_AT_ONCE: Final = 64
"""How many claim parts are written together, so that they share a sync of the disk."""


@dataclass(frozen=True, slots=True, repr=False)
class Destination:
    """A network that has admitted this computer, or that was founded for it."""

    identity: NetworkIdentity
    statements: Sequence[bytes] = ()
    """The statements that were learnt from a member, besides those of the identity."""
    records: Sequence[Record] = ()
    """The node records that were learnt from a member."""


@dataclass(frozen=True, slots=True)
class LocalData:
    """Identifies the owner's catalog, and how much of the owner's data this computer stores.

    A check that no file depends on other members holds only until a backup is made, or a local copy is dropped.
    """

    lamport: int
    """The Lamport time of the newest catalog head, which every commit raises."""
    size: int

    @classmethod
    def of(cls, heads: Iterable[Head], size: int) -> Self:
        return cls(max((head.lamport for head in heads), default=0), size)


class Conversion(Component):
    """Changes the network of a node that is not running. Call `check`, and then `commit`."""

    def __init__(self, context: NodeContext, keys: OwnerKeys) -> None:
        super().__init__(context)
        self._keys = keys
        self._segments = context.storage.segments
        self._members = Members(context)
        self._registry = TargetRegistry(context)
        self._heads: list[Head] = []
        """The owner's saved heads. Unlike the gossip, they include those of an owner who is no member any more."""

    async def check(self) -> Roster:
        """Load the node's state, and return the roster. Raises `RefusedError` if data could not be brought along."""
        await self._members.open()
        await self._registry.open()
        _, _, saved = await self._on_disk(self._state.known)
        own = (signed for signed in saved if decode_signed(signed).signer == self._config.owner)
        self._heads = [Head.parse(signed, self._config.network) for signed in own]
        check_node(await self._gather_facts(), self._members.roster)
        for digest in await self._on_disk(self._state.copies.known_parts):
            if await self._storage.readable_part(digest) is None:
                raise lost_claims_error()
        return self._members.roster

    async def read_local_data(self) -> LocalData:
        return LocalData.of(self._heads, await self._segments.size_of(self._config.owner))

    def _find_unmerged(self) -> list[Head]:
        """Return the newest heads of the owner's other devices whose entries this computer's catalog may lack."""
        chain = self._members.chain.own
        own = {chain.device, *chain.ended}
        others = [head for head in newest(self._heads).values() if head.device not in own and head.entries]
        merged = self._members.merged_among(others)
        return [head for head in others if head not in merged]

    async def _gather_facts(self) -> NodeFacts:
        members, chain = self._members, self._members.chain.own
        # A merged fork is no obstacle, even if its old history cannot be closed because the members are gone.
        forked = {device for owner, device in members.open_forks() if owner == self._config.owner}
        acknowledged = await self._on_disk(read_acknowledged_catalogs, self._state)
        listings = {record.name: record.listing for record in self._registry.records.values() if record.listing}
        return NodeFacts(
            owner=self._config.owner,
            node=self._config.node,
            is_in_bucket=self._storage.bucket is not None,
            has_open_fork=bool(chain.others or chain.left or forked.difference(chain.ended)),
            unmerged=tuple(head.device for head in self._find_unmerged() if head.digest not in acknowledged),
            sequences=await self._last_sequences(),
            on_targets={name: listing.heads for name, listing in listings.items()},
        )

    async def _last_sequences(self) -> dict[NodeId, int]:
        """Return the highest number of each of the owner's devices' heads, including heads that were only offered."""
        floors = await self._on_disk(self._state.floors)
        sequences = {device: sequence for (owner, device), sequence in floors.items() if owner == self._config.owner}
        for head in self._heads:
            sequences[head.device] = max(head.sequence, sequences.get(head.device, 0))
        device = self._members.chain.own.device
        used = await self._on_disk(self._state.value, sequence_key(device, self._config.node)) or b""
        return sequences | {device: max(sequences.get(device, 0), int.from_bytes(used, "big"))}

    async def commit(self, destination: Destination) -> None:
        """Move to the destination. If this raises or is interrupted, the node may still be in its former network."""
        identity, key, now = destination.identity, self._keys.signing, int(self._clock.now())
        roster, sequences = self._members.roster, await self._last_sequences()
        arriving = Roster.evaluate(
            identity.network, map(decode_signed, (*identity.statements, *destination.statements))
        )
        # A catalog whose loss the owner has accepted does not come along, so a target that has it must not be updated.
        lost = {head.device: 0 for head in self._find_unmerged()}
        carried = carry_statements(key, roster, arriving, sequences | lost, now)
        # No `copies` statement can say that 0 was once the default. Such claims would then never get a copy.
        raises_copies = not roster.copy_rule(key.public).lowest and bool(arriving.founding.copies)
        async with flat_task_group() as group:
            committing = group.create_task(self._segments.run())
            parts = await self._append_parts(identity, raises_copies=raises_copies)
            await self._append_releases(identity)
            committing.cancel()
        head = self._sign_first_head(identity, sequences, now)
        withheld = await self._on_disk(self._state.claims.all_withheld)
        chain = self._members.chain.own
        since = chain.since if chain.device == self._config.node else 0
        offered = [Head.parse(signed, self._config.network) for signed in self._members.offers.confirmed]
        state = NewNetworkState(
            owner=self._config.owner,
            identity=identity,
            statements=(*identity.statements, *destination.statements, *map(encode_signed, carried)),
            records=destination.records,
            head=head,
            parts=parts,
            withheld=[self._sign_release_again(signed, identity) for signed in withheld],
            values={
                **values_of_new_chain(OwnChain(self._config.node, tip=head, since=since), offered),
                **values_of_local_search(self._config.node, roster.revoked_devices(self._config.owner)),
            },
            sign_head_again=lambda signed: self._sign_old_head_again(signed, identity),
        )
        await self._on_disk(change_network, self._state, state, await self._find_values_for_members())

    async def _append_parts(self, identity: NetworkIdentity, *, raises_copies: bool) -> dict[bytes, bytes]:
        """Append each of the owner's claim parts for the new network; return the new digests by the former ones."""
        digests: dict[bytes, bytes] = {}

        async def append(digest: bytes) -> None:
            try:
                part = await self._storage.load_part_as_signed(digest)
            except IntegrityError, NotFoundError:
                return
            items = [replace(item, copies=max(1, item.copies)) for item in part.items] if raises_copies else part.items
            again = make_part(self._keys.signing, identity.network, part.home, part.number, items)
            await self._segments.claim(again)
            digests[digest] = again.digest

        await in_parallel(append, await self._segments.parts_by_arrival(self._config.owner), _PARTS_AT_ONCE)
        if not digests.keys() >= set(await self._on_disk(self._state.copies.known_parts)):
            raise lost_claims_error()
        return digests

    async def _append_releases(self, identity: NetworkIdentity) -> None:
        """Release again all that was released. A target that is in a drawer may still have any of these claims.

        The claims that this store has no part for get releases of their own, which no member or state needs to carry.
        """
        for has_part in (True, False):
            after = b""
            while claims := await self._segments.released_claims(
                self._config.owner, after, RELEASE_CLAIMS_MAX, has_part=has_part
            ):
                await self._segments.release(make_release(self._keys.signing, identity.network, claims))
                after = claims[-1]

    def _sign_release_again(self, signed: bytes, identity: NetworkIdentity) -> ReleaseNote:
        claims = ReleaseNote.parse(signed, self._config.network).claims
        return make_release(self._keys.signing, identity.network, claims)

    def _sign_first_head(self, identity: NetworkIdentity, sequences: dict[NodeId, int], now: int) -> Head | None:
        """Sign a head for the unchanged catalog, under this computer's own id even if a fork had changed that id.

        The numbers go on from the last one, because they are part of the ids of new catalog entries.
        """
        device = self._members.chain.own.device
        if (last := newest(self._heads).get((self._config.owner, device))) is None:
            return None
        return make_head(
            self._keys,
            identity.network,
            device=self._config.node,
            sequence=sequences[device] + 1,
            lamport=max(head.lamport for head in self._heads),
            previous=None,
            root=open_root(last, self._keys),
            entries=last.entries,
            complete=None,
            seen={},
            created=now,
        )

    def _sign_old_head_again(self, signed: bytes, identity: NetworkIdentity) -> bytes | None:
        try:
            head = Head.parse(signed, self._config.network)
        except IntegrityError:
            return None
        # The head that ended a forked history has a higher number than all later heads of this computer.
        return None if is_closed(head) else sign_again(self._keys.signing, signed, identity.network)

    async def _find_values_for_members(self) -> list[bytes]:
        """Return the gossip with which other members could recover the blocks that this computer holds for them."""
        if not set(await self._segments.claimants()) - {self._config.owner}:
            return []
        statements, records, _ = await self._on_disk(self._state.known)
        heads = keep(head for head in self._members.gossip.heads() if head.owner != self._config.owner)
        return [*self._config.credentials, *statements, *records, *(head.signed for head in heads)]
