"""Move the live data of mostly unused packs into new packs, and release the old packs.

A moved version gets a new claim on all its packs. Only when that claim has its copies does a new catalog entry replace
the old entry. Snapshots are then rewritten in the same way. No pack is deleted directly: it goes to the bin with its
last claim. So all data that any entry refers to is claimed at every moment. Chunks are not compressed again.

For files without a local copy, the old packs are fetched into memory only, and the new packs leave this disk before
they are committed.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import Final, cast

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.claim.signer import OpenClaim
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.compaction.survey import PackedNeed, Series, Survey
from capsa.client.copies.replication import find_irreplaceable
from capsa.client.encode.outbox import Outbox, PackClaim
from capsa.client.encode.piece_index import PieceIndex
from capsa.client.files.blocks import entries_of
from capsa.client.needs.offload import ask_room
from capsa.client.puts.file_writer import FileWriter
from capsa.client.scan.jobs import Progress
from capsa.client.snapshots.maker import SnapshotService
from capsa.core.batches import batched
from capsa.core.catalog.entries import Packing, VersionEntry
from capsa.core.catalog.moves import Identity, can_be_renewed, identity_of
from capsa.core.catalog.notes import attributes_of, describe, with_packing
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.copies.offload import Offload, OffloadStep
from capsa.core.files.chunks import open_root
from capsa.core.files.pack_usage import Rewrite
from capsa.core.files.packer import Content, PackedTree, Packer, Piece
from capsa.core.files.packs import extract_piece, unseal_piece
from capsa.core.files.pages import Kind, PackedRoot, PieceRef
from capsa.core.files.tree import Metadata, WantedChunk
from capsa.core.ids import BlockId, ClaimId
from capsa.core.keys import ENTROPY_SIZE, Label
from capsa.errors import UnreachableError
from capsa.runtime import flat_task_group

_VERSIONS_MAX: Final = 1000
"""The maximum number of moved versions in one catalog commit."""


class _Move(Struct, frozen=True):
    """A file version that is being moved to new packs, with its new claim and its new root page."""

    need: PackedNeed
    claim: PackClaim
    root: Piece


class Compactor:
    """Carries out one compaction plan.

    The caller must ensure that no other command of this computer compacts or changes snapshots at the same time.
    """

    def __init__(self, files: FileWriter, snapshots: SnapshotService, rewrite: Rewrite, progress: Progress) -> None:
        self._recorder = files.recorder
        self._link = files.recorder.link
        self._files = files
        self._snapshots = snapshots
        self._rewrite = rewrite
        self._progress = progress
        self._index = PieceIndex(self._link, files.recorder.owner, files.entropy, files.shape)
        self._packers: dict[tuple[int, bool, bool], Packer] = {}
        self._copied: dict[tuple[Packer, BlockId, int], Piece] = {}
        """The copied chunks, by packer, old pack and old offset, so that files that shared a chunk still share it."""
        self._moved: dict[Identity, VersionEntry] = {}
        self._claims: list[ClaimId] = []

    async def run(self, survey: Survey) -> None:
        """Move all live versions out of the planned packs. Raises `UnreachableError` if they would get fewer copies.

        After any error, or a crash, each version and each snapshot is whole in its old packs or in its new ones.
        """
        try:
            found = [need async for need in survey.users_of(self._rewrite.packs)]
            # Sort the versions by their position in the old packs, so that each pack is read only once.
            found.sort(key=lambda need: (need.version.root, need.version.cap.offset))
            for needs in batched(found, _VERSIONS_MAX):
                await self._move(needs)
            if self._moved and self._rewrite.series:
                await self._snapshots.follow(self._moved, cast(Collection[Series], self._rewrite.series))
        # Release the claims that no catalog entry has taken over. Snapshots have claims of their own.
        finally:
            await self._recorder.signer.give_up(self._claims)

    async def _move(self, needs: Sequence[PackedNeed]) -> None:
        claims = await self._files.journal.open_again([(one.version.key, one.version.claim) for one in needs])
        self._claims += claims
        async with flat_task_group() as group:
            outbox = Outbox(self._link, self._index, group, spread=True)
            moves = [await self._copy(need, claim, outbox) for need, claim in zip(needs, claims, strict=True)]
            for packer in self._packers.values():
                packer.finish()
                await outbox.send(packer)
        new = {identity_of(move.need.version): _moved(move, move.claim.finish()) for move in moves}
        await self._recorder.signer.commit_all([move.claim.open for move in moves])
        if await find_irreplaceable(self._link, [(move.need.version.claim, move.claim.open.id) for move in moves]):
            raise _too_few_copies()
        await self._drop_local_copies(moves)
        listed = [move.need.version for move in moves if move.need.series is None]
        recorded = await self._recorder.transact(partial(_record, listed, new)) if listed else {}
        self._moved |= new | recorded
        await self._index.note(row for one in new.values() for row in self._index.rows_of(one))

    async def _drop_local_copies(self, moves: Sequence[_Move]) -> None:
        """Drop the local copy of each moved version that had none before the move.

        Raises `UnreachableError` unless the remote copies are verified.
        """
        without_local_copy: set[ClaimId] = set()
        if await self._is_any_without_local_copy(moves):
            without_local_copy = {move.claim.open.id for move in moves if await self._is_any_without_local_copy([move])}
        remote = {move.claim.open.id for move in moves if move.need.remote}
        steps = {
            OffloadStep.DROP_LOCAL_COPY: without_local_copy,
            OffloadStep.SPREAD: remote - without_local_copy,
            OffloadStep.FREE: remote - without_local_copy,
        }
        for step, some in steps.items():
            claims, part = tuple(sorted(some)), 0
            while claims and (reply := await self._link.ask(Offload(claims, step, part))).part:
                if any(claims[place] in remote for place in reply.short):
                    raise _too_few_copies()
                part = reply.part

    async def _is_any_without_local_copy(self, moves: Sequence[_Move]) -> bool:
        room = await ask_room(self._link, [move.need.version.claim for move in moves])
        return room.without_local_copy

    async def _copy(self, need: PackedNeed, claim_id: ClaimId, outbox: Outbox) -> _Move:
        """Copy a version's chunks out of the packs being compacted, and write a new Merkle tree for it."""
        version, shape = need.version, self._files.shape
        packer = self._packer(need)
        claim = PackClaim(self._recorder.signer, outbox, OpenClaim(claim_id, version.copies), wait=True)
        root = open_root(version.cap, await self._link.fetch(version.root), shape)
        assert isinstance(root, PackedRoot)
        if not root.entries:
            claim.add([piece := packer.add_root(Metadata.of(root), Content.of(root))])
            claim.add_new(piece)
            await outbox.send(packer)
            self._progress(piece.stored)
            return _Move(need, claim, piece)
        tree, old_packs = PackedTree(packer), set[BlockId]()
        async for one in entries_of(version.cap, self._link.fetch, shape):
            if isinstance(one, WantedChunk) and isinstance(one.entry, PieceRef):
                tree.add(await self._chunk(one.entry, packer, claim, is_named=version.size > shape.inline_max))
                await claim.add_tree(tree, packer)
                if need.remote:
                    old_packs.add(one.entry.id)
                else:
                    await claim.claim_above()
        piece = tree.finish(Metadata.of(root), root.digest)
        await claim.add_tree(tree, packer)
        if need.remote:
            await self._claim_remotely(claim, old_packs)
            await claim.claim_above()
        return _Move(need, claim, piece)

    async def _claim_remotely(self, claim: PackClaim, old_packs: Collection[BlockId]) -> None:
        """Extend a repacked file's new claim (pin) to the old packs that it still needs, without fetching them."""
        parts = self._recorder.signer.adopting(listed=True)
        for packs in batched(claim.take_among(old_packs), PART_BLOCKS_MAX):
            await parts.add(claim.open, packs, elsewhere=True)
        await parts.finish()
        if claim.open.durable <= self._recorder.owner.lowered_goal(claim.open.copies):
            raise _too_few_copies()

    async def _chunk(self, ref: PieceRef, packer: Packer, claim: PackClaim, *, is_named: bool) -> Piece:
        """Copy a chunk to a new pack if its pack is being compacted, and return the chunk's location.

        `is_named` says whether the copied chunk gets an entry in the deduplication index.
        """
        if ref.id not in self._rewrite.packs:
            return Piece.of(ref)
        if (piece := self._copied.get((packer, ref.id, ref.offset))) is None:
            sealed = extract_piece(await self._link.fetch(ref.id, ref.pack_size), ref.offset, ref.stored)
            piece = packer.add_content(unseal_piece(ref.key, Label.SEAL_PACKED_CHUNK, *sealed), ref.length, ref.digest)
            self._copied[packer, ref.id, ref.offset] = piece
            claim.add_new(piece, self._index.chunk_name(ref.digest) if is_named else b"")
            self._progress(piece.stored)
        return piece

    def _packer(self, need: PackedNeed) -> Packer:
        if (group := (need.version.copies, need.version.kind is Kind.FILE, need.remote)) not in self._packers:
            secret, seed = self._recorder.owner.keys.convergence, self._files.entropy.take(ENTROPY_SIZE)
            self._packers[group] = Packer(secret, seed, self._files.shape)
        return self._packers[group]


def _too_few_copies() -> UnreachableError:
    return UnreachableError(
        "Too few nodes accept new copies now, so the old packs are kept.",
        "Run the command again when more nodes are online and have free space.",
    )


def _moved(move: _Move, blocks: int) -> VersionEntry:
    """Return a moved version's catalog entry with its new location and claim. Its dot (unique id) is unchanged."""
    old, root = move.need.version, move.root
    movable, first = old.packing is not None and old.packing.movable, old.id if move.need.series is None else b""
    new = replace(old, root=root.pack.id, root_key=root.key, claim=move.claim.open.id, blocks=blocks)
    return with_packing(new, Packing(root.offset, root.stored, root.pack.size, move.claim.size, movable, first))


async def _record(
    old: Sequence[VersionEntry], new: dict[Identity, VersionEntry], transaction: CatalogTransaction
) -> dict[Identity, VersionEntry]:
    """Replace the catalog entries of the moved versions that still exist, and return the new entries.

    Each new entry keeps the old entry's position in the file's history.
    """
    views = await transaction.before.look_up_all(version.key for version in old)
    recorded: dict[Identity, VersionEntry] = {}
    for version in old:
        view, entry = views[version.key], new[name := identity_of(version)]
        there = (*view.versions, *view.metadata)
        if done := [one for one in there if one.claim == entry.claim]:
            # An earlier attempt was committed just before its connection was lost.
            recorded[name] = done[0]
        elif (now := next((one for one in there if identity_of(one) == name), None)) and can_be_renewed(view, now):
            recorded[name] = transaction.add_version(describe(entry, attributes_of(now)), entry.lamport)
            transaction.remove(now.key, [now], unlisted=True, release=False)
            transaction.replace_claim(now.claim, entry.claim)
    await transaction.publish()
    return recorded
