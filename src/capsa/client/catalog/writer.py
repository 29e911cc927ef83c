"""Write the owner's catalog through the home's node: encrypt its pages, and sign its heads.

`capsa.client.catalog.contents` reads it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.recorder import CatalogTransaction, Recorder, Replaced
from capsa.client.catalog.versions import version_id
from capsa.client.copies.counts import VersionCopies
from capsa.client.copies.replication import ask_replication, do_all_answer, glance_at_summary
from capsa.client.copies.verification import prove_each
from capsa.core.batches import batched
from capsa.core.catalog.entries import Dot, Entry, RemovalEntry, VersionEntry
from capsa.core.catalog.moves import is_shared, note_of
from capsa.core.catalog.notes import note_on
from capsa.core.control.catalog import FindReleased, ReleasedFound
from capsa.core.control.commands import PutsStale, StalePuts
from capsa.core.copies.grades import Grade, Replication
from capsa.core.files.names import folders_of
from capsa.core.files.pages import DEFAULT_SHAPE, Kind, Shape
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.errors import (
    CapsaError,
    IntegrityError,
    NotFoundError,
    RefusedError,
    SurpriseError,
    UnknownKindError,
    UnreachableError,
)

UNPLACED: Final = Dot(NodeId(bytes(32)), 0, 0)
"""Stands for the dot of an entry that is not in the catalog yet."""
CONDITION_UNKNOWN: Final = "A write with a condition is refused now"


class NewVersion(Struct, frozen=True):
    """A version to be added, whose claim is committed. `Catalog.add` sets the entry's dot and time.

    `further` keeps other versions of the key; `new_metadata` keeps even one with the same bytes.
    """

    entry: VersionEntry
    durable: int = 0
    """Durable copies so far, including the home's."""
    further: bool = False
    new_metadata: bool = False

    def is_in(self, other: VersionEntry) -> bool:
        """Whether another entry has the same bytes or target; with `new_metadata`, also time and permissions."""
        entry = self.entry
        if self.new_metadata and other.root_key != entry.root_key:
            return False
        return (other.kind, other.size, other.digest) == (entry.kind, entry.size, entry.digest)


class Added(Struct, frozen=True):
    """The entry or error of each key, and how many nodes know of the new entries, including the home.

    `known_by` is the least number that have the new catalog pages (or all, if those have all wanted copies) and the
    head. Nodes that have only a file's blocks do not know that they are a file. None if nothing new was published.
    """

    entries: dict[str, VersionEntry | CapsaError]
    known_by: int | None = None


Expected: TypeAlias = Callable[[str | None], bool]
"""Whether a key may hold what it does before a version is added: called with the id of its version, None if none."""


class Catalog:
    """Reads and writes the owner's catalog from this home."""

    def __init__(self, recorder: Recorder, *, shape: Shape = DEFAULT_SHAPE) -> None:
        self._recorder = recorder
        self._link = recorder.link
        self._owner = recorder.owner
        self._shape = shape
        self._given_up: set[ClaimId] = set()
        self._out_of_reach: set[ClaimId] = set()
        """Those of the versions that were given up which a node that is offline may still have."""
        self._expected: dict[str, Expected] = {}
        self.under_replicated: dict[ClaimId, VersionCopies] = {}
        """The versions that `prove` found to lack copies, until they are reported."""

    async def contents(self) -> CurrentContents:
        """Return the catalog as it is now."""
        return await self._recorder.contents()

    async def prove(self, versions: Sequence[VersionEntry]) -> dict[ClaimId, VersionCopies]:
        """Return the copies of those versions that the home lacks or did not put, by their claims.

        Its node may know nothing of them: another device may have been lost before it sent the first copy, or this home
        restored from an old backup. Versions without a copy that counts are given up: the same bytes, put again,
        replace them. Copies on nodes that are offline count, as far as the node knows of them.
        """
        proven = await prove_each(self._link, versions, home=self._owner.device, shape=self._shape)
        known = await ask_replication(self._link, (copies.version.claim for copies in proven if not copies.present))
        if known and not await do_all_answer(self._link):
            proven = [_with_offline(copies, known.get(copies.version.claim)) for copies in proven]
            self._out_of_reach.update(claim for claim, one in known.items() if one.grade is not Grade.LOST)
        self._given_up.update(copies.version.claim for copies in proven if not copies.durable)
        self.under_replicated.update(
            (copies.version.claim, copies) for copies in proven if copies.under_replicated and copies.durable
        )
        return {copies.version.claim: copies for copies in proven}

    async def find_lost(self, versions: Sequence[VersionEntry]) -> set[str]:
        """Return the keys of those versions that the node knows to be lost or released. No member is asked."""
        if not versions or not (await glance_at_summary(self._link)).suspects_loss:
            return set()
        known = await ask_replication(self._link, (version.claim for version in versions))
        return {one.key for one in versions if known[one.claim].grade is Grade.LOST or known[one.claim].released}

    async def give_up_released(self, versions: Sequence[VersionEntry]) -> set[ClaimId]:
        """Give up those versions whose claims were released, as by a removal in missing pages; return their claims.

        They are listed, and their blocks may still be in the bin, but nothing keeps these.
        """
        released: set[ClaimId] = set()
        for claims in batched([version.claim for version in versions], LIST_MAX):
            with suppress(UnknownKindError):  # a node of an older capsa still runs
                found = await self._link.ask(FindReleased(tuple(claims)), ReleasedFound)
                released.update(claims[index] for index in found.indexes)
        self._given_up |= released
        return released

    def expect(self, key: str, expected: Expected) -> None:
        """Have `add` refuse versions of this key by a `SurpriseError` unless it holds what is expected.

        While the catalog has gaps, that is unknown: `add` raises `IncompleteError`.
        """
        self._expected[key] = expected

    async def add(self, versions: Sequence[NewVersion]) -> Added:
        """Add versions of keys and publish the new head; return the outcome for each key.

        A key that holds other bytes, or that would be another's folder, has a `RefusedError` in the result, and is not
        added. If the node restarts meanwhile, all is repeated; existing blocks and claims are not sent again.
        """
        return await self._recorder.transact(lambda transaction: self._add(versions, transaction))

    async def note(self, versions: Sequence[VersionEntry]) -> None:
        """Record that stored versions have these attributes now."""

        async def add(transaction: CatalogTransaction) -> None:
            numbered = enumerate(versions)
            await transaction.publish([note_on(one, transaction.dot(at), transaction.lamport) for at, one in numbered])

        await self._recorder.transact(add)

    async def pin(self, version: VersionEntry) -> VersionEntry:
        """Record that the cap of a version is handed out: no compaction moves it, and no keep rule removes it.

        Returns the version where it lies now: it may have moved since it was looked up.
        """

        async def add(transaction: CatalogTransaction) -> VersionEntry:
            view = await transaction.before.look_up(version.key)
            now = next((one for one in view.versions if one.id == version.id), version)
            if not is_shared(view, now):
                dots = note_of(now.root, [now.root])
                await transaction.publish(
                    [RemovalEntry(version.key, transaction.dot(0), transaction.lamport, dots)], renewing=True
                )
            return now

        return await self._recorder.transact(add)

    async def _add(self, versions: Sequence[NewVersion], transaction: CatalogTransaction) -> Added:
        entries, superseded, retired, results = await self._plan(transaction, versions)
        if not entries:
            return Added(results)
        published = await transaction.publish(entries, superseded=superseded, retired=retired)
        return Added(results, published.known_by)

    async def _plan(
        self, transaction: CatalogTransaction, versions: Sequence[NewVersion]
    ) -> tuple[list[Entry], list[Replaced], list[Replaced], dict[str, VersionEntry | CapsaError]]:
        """Decide what to add, now that no other command can write: two puts of one key may have raced.

        Also returns the claims to be replaced, since the same bytes are stored anew with more copies: first those that
        may be released, then those that still have more copies than the new claim.
        """
        if any(new.entry.key in self._expected for new in versions):
            transaction.before.check_whole(CONDITION_UNKNOWN)
        key_statuses = await transaction.before.survey(new.entry.key for new in versions)
        entries: list[Entry] = []
        superseded: list[Replaced] = []
        retired: list[Replaced] = []
        results: dict[str, VersionEntry | CapsaError] = {}
        barring: set[str] = set()
        for new in sorted(versions, key=lambda new: new.entry.key):  # folders before their files
            version = new.entry
            key_status, renews = key_statuses[version.key], version.is_folder_metadata
            current = next(iter(key_status.metadata), None) if renews else key_status.current
            held = None if key_status.current is None else version_id(key_status.current)
            if not self._expected.get(version.key, lambda _: True)(held):
                results[version.key] = SurpriseError(version.key)
                continue
            clash = key_status.clash(version.kind)
            clash = clash or next((folder for folder in folders_of(version.key) if folder in barring), None)
            if clash is not None:
                results[version.key] = ClashError(version.key, clash)
                continue
            if current is not None and not new.further and not new.is_in(current):
                results[version.key] = exists_already(version.key)
                continue
            if version.kind is not Kind.FOLDER:
                barring.add(version.key)
            if current is not None and not new.is_in(current) and not renews:
                current = None  # keep it as an older version
            given_up = current is not None and current.claim in self._given_up
            if current is not None and not given_up and (not renews or current.root_key == version.root_key):
                if version.copies <= current.copies and version.retain_until <= current.retain_until:
                    results[version.key] = current
                    continue
                if version.copies < current.copies or version.retain_until < current.retain_until:
                    current = None  # keep both: each is better in one way
                elif _would_end_cap(current, version):
                    current = None
            if given_up and current and current.claim in self._out_of_reach and _would_end_cap(current, version):
                current = None
            if current is not None and not transaction.before.gaps:  # else it stays as an older version
                entries.append(
                    RemovalEntry(version.key, transaction.dot(len(entries)), transaction.lamport, (current.dot,))
                )
                replaced = Replaced(current.claim, version.claim)
                (superseded if new.durable > current.copies else retired).append(replaced)
            entry = replace(version, dot=transaction.dot(len(entries)), lamport=transaction.lamport)
            entries.append(entry)
            results[version.key] = entry
        return entries, superseded, retired, results

    async def release_stale(self) -> None:
        """Release the claims of puts that were never finished: the result differed, or nobody repeated them for days.

        A home that was restored from an old copy may take finished puts for unfinished ones. So claims in the catalog
        are not released, and none are unless all of the catalog can be read.
        """
        stale = {ClaimId(claim) for claim in (await self._link.ask(StalePuts(), PutsStale)).claims}
        if stale:
            with suppress(IntegrityError, NotFoundError, UnreachableError):
                recorded = await self._recorder.transact(self._recorded)
                await self._recorder.release(sorted(stale - recorded))
                await self._recorder.reprieve(sorted(stale & recorded))

    async def _recorded(self, transaction: CatalogTransaction) -> set[ClaimId]:
        """Return the claims of all versions. The head lock ensures that no newer head of this home is missing."""
        transaction.before.check_whole("Nothing can be released now")
        return {
            version.claim
            async for view in transaction.before.scan_all()
            for version in (*view.versions, *view.metadata)
        }


def _with_offline(proven: VersionCopies, known: Replication | None) -> VersionCopies:
    """Return the copies of a version that no node proves now, with those that offline holders are known to have."""
    if known is None or known.grade >= Grade.UNKNOWN or not known.remote:
        return proven
    return replace(proven, durable=known.remote, wanted=known.goal, offline=known.remote, offloaded=True)


def _would_end_cap(old: VersionEntry, new: VersionEntry) -> bool:
    """Whether a version that replaced another with the same bytes would end a cap that may have been handed out.

    Packs do not converge: the same file may get another cap.
    """
    is_packed, is_movable = bool(old.packing or new.packing), old.packing is not None and old.packing.movable
    return old.kind is Kind.FILE and is_packed and not is_movable and old.cap != new.cap


def exists_already(key: str) -> RefusedError:
    """Return the error for a key that holds other bytes."""
    return RefusedError(
        f"{key} is stored already, with other content.",
        "--new-version adds a version; --as stores it under another key.",
    )


class NoHolderError(UnreachableError):
    """No other node has a new file, or its name."""

    def __init__(self, key: str) -> None:
        super().__init__(f"No other computer took {key}: they are off, or full.", "'capsa status' says which.")


def is_alone(others_wanted: int, durable: int) -> bool:
    """Whether a file that wants copies on other nodes would be lost with this computer; `durable` counts its own."""
    return others_wanted > 0 and durable < 2


class ClashError(RefusedError):
    """One of the two keys would be a folder, but the `other` is a file or a link."""

    def __init__(self, key: str, other: str) -> None:
        super().__init__(
            f"{key} cannot be stored: {other} is stored, and a file cannot also be a folder.",
            "Store it under another key with --as; 'put -r --new-version' moves the old one to the bin.",
        )
        self.other = other
