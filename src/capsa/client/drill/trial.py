"""Try a recovery: read the catalog, the snapshots and files from the members or a target; note what is missing."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import nullcontext
from functools import partial
from itertools import chain, islice
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogPageCache
from capsa.client.catalog.current import CurrentContents, Owner, ask_heads, read_contents
from capsa.client.catalog.recovery import INTERNAL_PREFIX, ask_remote_heads
from capsa.client.copies.answers import ask_holders
from capsa.client.copies.counts import BATCH_MAX, ask_copies
from capsa.client.copies.replication import locate_versions
from capsa.client.copies.verification import CopyVerifier
from capsa.client.drill.link import DrillLink, FetchGuard
from capsa.client.gets.reader import Discard, FileReader
from capsa.client.link import ControlClient
from capsa.client.listings.snapshots import FOLDER
from capsa.client.needs.walk import NeededData
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.heads import Head, Relation, compare, newest
from capsa.core.catalog.removals import removed_by
from capsa.core.catalog.scan import PathRange
from capsa.core.control.catalog import DescribeDevice, FetchRemoteHeads, FetchTargetHeads, RemoteHeads
from capsa.core.control.status import Holders, Unfinished
from capsa.core.control.targets import TargetLine
from capsa.core.drill import NAMED_MAX, SAMPLE_SIZE, Drill, Miss, Outcome, Sample, mark_of
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import CHUNK_SIZE, Kind, Root
from capsa.core.ids import ID_SIZE, BlockId, NodeId, format_id
from capsa.core.messages import Request
from capsa.core.targets.state import state_key
from capsa.core.text.times import rfc3339
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError
from capsa.runtime import in_parallel

_NEW_COMPUTER: Final = NodeId(bytes(ID_SIZE))
_MISSING: Final = (IntegrityError, NotFoundError, UnreachableError)

_Piece: TypeAlias = tuple[VersionEntry, VersionEntry, Sequence[range]]
"""One file to read in a test restore: its version, the catalog entry that keeps it stored, and the byte ranges.

That entry is the version itself, or a snapshot that contains it.
"""


class DrillOptions(Struct, frozen=True):
    """The options of a test restore."""

    size: int | None = SAMPLE_SIZE
    """The size of the sample to restore, in bytes; None restores everything."""
    seed: bytes = b""
    proven: set[bytes] | None = None
    """The ids of the data that earlier attempts of the same test restore have fetched. Each attempt adds to the set."""
    turn: FetchGuard = nullcontext
    on_miss: Callable[[Miss], None] = lambda miss: None
    progress: Progress = ignore_progress


class DrillAttempt:
    """One attempt at a test restore, from the other members or from one backup target.

    `reader_on` returns a reader of files that takes its blocks from a link.
    """

    def __init__(
        self,
        link: ControlClient,
        owner: Owner,
        reader_on: Callable[[ControlClient], FileReader],
        order: DrillOptions,
        target: TargetLine | None = None,
    ) -> None:
        self._link = link
        self._owner = replace(owner, device=_NEW_COMPUTER)
        self._device = owner.device
        self._target = target
        self._order = order
        self._proven = set() if order.proven is None else order.proven
        self._home = DrillLink(link, at_home=True)
        elsewhere = partial(DrillLink, link, target=target.id if target else "")
        self._others = elsewhere(self._proven, order.turn)
        # A test restore of everything does not remember the fetched blocks, because they are too many.
        self._reader = reader_on(self._others if order.size else elsewhere())
        self._large, self._looking = asyncio.Lock(), asyncio.Lock()
        self._home_pages = CatalogPageCache()
        self._missed: defaultdict[Outcome, list[Miss]] = defaultdict(list)
        self._lost: list[VersionEntry] = []
        self._snapshots: dict[VersionEntry, str] = {}
        self._awaited = set[VersionEntry]()
        """The snapshots that the target is known to lack, because their content is only on other targets."""
        self._stored = self._files = self._size = self._missing = self._unlisted = 0
        self.suspects: dict[str, int] = {}
        """The offsets at which the first lost files failed to read, so that the next test restore tries them again.

        The keys are the hexadecimal ids of the files' root blocks.
        """

    async def run(self, suspects: Mapping[str, int]) -> Drill:
        """Run the test restore, and return its result.

        `suspects` has the offsets in files at which an earlier test failed, which are always tried again. Errors of the
        local node and of an unreadable target are raised.
        """
        known = [Head.parse(signed, self._owner.network) for signed in await ask_heads(self._link)]
        question: Callable[[bytes], Request[RemoteHeads]] = FetchRemoteHeads
        # The owner's other computers need not use this target, so their heads are expected only if they do.
        if target := self._target:
            question = partial(FetchTargetHeads, target.id, state_key(self._owner.keys))
            known = [head for head in known if head.device in {self._device, *(mark.device for mark in target.heads)}]
        heard, self._others.heads = await ask_remote_heads(self._link, self._owner.network, question)
        silent = tuple(node.name or format_id(node.node)[:12] for node in heard.silent)
        if heard.answered:
            try:
                there = await self._read_catalog(known, all_answered=not silent)
                async for some in abatched(self._choose(there, suspects), BATCH_MAX):
                    await in_parallel(self._check, some)
                # Verifying the lost files makes the local node record their loss.
                await CopyVerifier(self._link).verify_versions(self._lost[:BATCH_MAX])
            except _MISSING as error:
                self._miss(Miss("", _reason_of(error)))
        elif await self._has_stored_anything():
            if not silent:
                return Drill(Outcome.ALONE)
            self._miss(Miss("", Outcome.UNREACHABLE))
        found = {*self._missed, Outcome.PASSED if self._files else Outcome.EMPTY}
        missed = islice(chain.from_iterable(self._missed.get(reason, ()) for reason in Outcome), NAMED_MAX)
        outcome = next(one for one in Outcome if one in found)
        if outcome is Outcome.UNREACHABLE and not (silent or self._target):
            # A node may send its heads, and hang when it is asked for any block.
            silent = tuple(sorted((await ask_holders(self._link, Holders((bytes(32),)))).silent_names()))
        snapshots = len(self._snapshots) - self._unlisted
        return Drill(outcome, self._stored, self._files, self._size, snapshots, self._missing, tuple(missed), silent)

    async def _has_stored_anything(self) -> bool:
        """Whether this computer knows of files or snapshots. Imported files are only in snapshots."""
        here = await read_contents(self._home, self._owner)
        if here.gaps or await here.views(PathRange(), 1):
            return True
        return any([view.snapshots async for view in here.scan_all(FOLDER + SEPARATOR)])

    def _miss(self, miss: Miss) -> None:
        miss = replace(miss, target=self._target.name) if self._target else miss
        self._missing += 1
        if len(self._missed[miss.reason]) < NAMED_MAX:
            self._missed[miss.reason].append(miss)
        self._order.on_miss(miss)

    # --- the catalog and snapshots

    async def _read_catalog(self, known: list[Head], *, all_answered: bool) -> CurrentContents:
        """Read the catalog from remote copies, as a recovery would, and report the files that it would not find.

        `known` has the signed roots of the catalogs as this computer knows them, for comparison. `all_answered` says
        whether every node has replied.
        """
        came = self._others.heads
        # The known heads are added to the newest heads, so that both sides of a forked catalog are read.
        read = [*newest(came).values(), *(head for head in known if head in came)]
        there = await CurrentContents(self._others, self._owner, [head.signed for head in read]).read()
        behind = any(
            head not in came and not any(compare(other, head) is Relation.NEWER for other in read) for head in known
        )
        if not behind and not there.partial:
            return there
        if self._target and not there.gaps:
            has_all_states = all(
                any(head.device == mark.device and head.sequence >= mark.sequence for head in came)
                for mark in self._target.heads
            )
            reason = Outcome.WAITING if has_all_states else Outcome.LOST
        elif there.gaps or not behind:
            reason = await self._classify_missing_pages(lost=all(self._others.missing.values()))
        else:
            reason = Outcome.WAITING if all_answered else Outcome.UNREACHABLE
        if behind or there.gaps or there.awaited:
            self._miss(Miss("", reason))
        here = await CurrentContents(self._home, self._owner, [head.signed for head in known], self._home_pages).read()
        async for views in abatched((view async for view in here.scan_all() if view.versions), BATCH_MAX):
            found = await there.look_up_all(view.path for view in views)
            for view in views:
                if not {*view.versions} <= {*found[view.path].versions, *found[view.path].removed}:
                    self._miss(Miss(view.path, reason))
        return there

    async def _classify_missing_pages(self, *, lost: bool) -> Outcome:
        """Classify why pages of the catalog or of a snapshot could not be fetched.

        While any data still waits for its first remote copy, the pages count as waiting rather than lost.
        """
        if not lost:
            return Outcome.UNREACHABLE
        # A target's state is written after all data that it refers to, so no page can still be on its way.
        if self._target:
            return Outcome.LOST
        short = (await self._link.ask(Unfinished())).short
        return Outcome.WAITING if any(line.durable == 1 for line in short) else Outcome.LOST

    async def _choose(self, there: CurrentContents, suspects: Mapping[str, int]) -> AsyncIterator[_Piece]:
        size = self._order.size
        sample = None if size is None else Sample(self._order.seed, size, suspects)
        async for version, source in self._versions(there):
            self._stored += not version.is_folder_metadata
            if not version.copies and not self._target:
                if not version.is_folder_metadata:
                    self._miss(Miss(version.key, Outcome.NO_COPIES, self._snapshots.get(source, "")))
            elif sample is None:
                yield version, source, [range(version.size)]
            else:
                sample.add(version, source)
        for piece in sample.chosen() if sample else ():
            yield piece

    async def _versions(self, there: CurrentContents) -> AsyncIterator[tuple[VersionEntry, VersionEntry]]:
        """Yield the file versions that the test restore can choose from: those in the catalog, then in snapshots.

        Each is paired with the catalog entry that keeps it stored: its own, or that of a snapshot which contains it.
        `there` is the catalog as it was read from remote copies.
        """
        records = [view.snapshots async for view in there.scan_all(INTERNAL_PREFIX) if view.snapshots]
        missing = await self._others.gather(BlockId(entry.root) for entries in records for entry in entries)
        # A fork may leave several records under one path, but a recovery reads only the newest schedule.
        newest = (entries[0] for entries in records)
        for entry in (one for one in newest if one.root in missing and not one.key.startswith(FOLDER + SEPARATOR)):
            if await self._is_kept(entry) and not await self._is_written_off(entry):
                self._miss(Miss(entry.key, await self._classify_missing_pages(lost=missing[BlockId(entry.root)])))
        needed = await NeededData.open(self._others, there)
        self._snapshots = {one.entry: one.name or rfc3339(one.created) for one in needed.snapshots}
        self._awaited = {one.entry for one in needed.snapshots if self._target and one.id in self._target.lacks}
        async for version, need in needed.distinct_versions():
            yield version, needed.select(need.snapshots)[0].entry if need.snapshots else version
        lost = needed.select(needed.pages.lost)
        for snapshot in needed.unreadable:
            self._unlisted += 1
            if await self._is_kept(snapshot.entry):
                self._miss(
                    Miss("", await self._classify_missing_pages(lost=snapshot in lost), self._snapshots[snapshot.entry])
                )

    # --- files

    async def _check(self, piece: _Piece) -> None:
        version, source, parts = piece
        sink = Discard()
        reason = await self._fetch(version, parts, sink)
        if reason is Outcome.LOST and (source in self._awaited or await self._awaits_other_target(version)):
            reason = Outcome.WAITING
        elif reason is Outcome.LOST and not self._target:
            [copies] = await ask_copies(self._link, [version], home=self._owner.device, prove=False)
            waits = copies.durable == 1 and not copies.offloaded
            # If the version has remote copies by now, they may have been made after the first attempt, so try again.
            reason = Outcome.WAITING if waits else await self._fetch(version, parts, sink)
        if reason is Outcome.PASSED:
            self._files += not version.is_folder_metadata
            self._size += min(version.size, sum(map(len, parts)))
        elif await self._is_kept(source):
            if reason is Outcome.LOST and len(self.suspects) < NAMED_MAX:
                self._lost.append(version)
                self.suspects[version.page_id.hex()] = min(sink.place, max(0, version.size - 1))
            self._miss(Miss(version.key, reason, self._snapshots.get(source, "")))

    async def _awaits_other_target(self, version: VersionEntry) -> bool:
        """Whether a version is still to be copied from another target, as after a recovery from that target."""
        target = self._target
        if target is None or target.is_current or target.fault:
            return False
        [places] = await locate_versions(self._link, [version], home=self._device)
        return bool(places.targets) and target.id not in places.targets

    async def _fetch(self, version: VersionEntry, parts: Sequence[range], sink: Discard) -> Outcome:
        mark = mark_of(version, *(place for part in parts for place in (part.start, part.stop)))
        if mark in self._proven:
            return Outcome.PASSED
        try:
            # Large files are read one at a time, because each needs memory for its read-ahead window.
            async with self._large if version.size > CHUNK_SIZE else nullcontext():
                sink.place = parts[0].start
                root = await self._reader.open(version.cap)
                try:
                    for part in parts if root.kind is Kind.FILE else ():
                        sink.place = part.start
                        await self._reader.read(
                            root, sink, start=part.start, stop=part.stop, progress=self._order.progress
                        )
                except UnreachableError:
                    if self._order.proven is None or not await self._collect(version, root, parts):
                        raise
        except _MISSING as error:
            return _reason_of(error)
        if self._order.proven is not None:
            self._proven.add(mark)
        return Outcome.PASSED

    async def _collect(self, version: VersionEntry, root: Root, parts: Sequence[range]) -> bool:
        """Fetch a file's reachable chunks; return whether this and earlier attempts have fetched them all."""
        marks = {mark_of(version, start): start for part in parts for start in part[:: root.chunk_size]}
        for mark, start in marks.items():
            try:
                if mark not in self._proven:
                    await self._reader.read(root, Discard(), start=start, stop=start + root.chunk_size)
                    self._proven.add(mark)
            except LostConnectionError:
                raise
            except UnreachableError:
                continue
        return self._proven.issuperset(marks)

    async def _is_kept(self, entry: VersionEntry) -> bool:
        """Whether an entry is still in the catalog, as this computer knows it: it may have been removed meanwhile."""
        # Lookups run one at a time, so that only the first reads the catalog pages, and the others find them cached.
        async with self._looking:
            view = await (await read_contents(self._home, self._owner, self._home_pages)).look_up(entry.key)
        return entry.dot not in removed_by(view.removals)

    async def _is_written_off(self, record: VersionEntry) -> bool:
        """Whether a missing schedule record is ignored, because its computer is revoked and it is lost locally too.

        No command lists such a record, or could remove it.
        """
        revoked = (await self._link.ask(DescribeDevice(record.dot.device))).revoked
        return revoked and any((await self._home.gather([BlockId(record.root)])).values())


def _reason_of(error: Exception) -> Outcome:
    """Classify a read error as unreachable or lost data. A lost connection to the local node is raised again."""
    if isinstance(error, LostConnectionError):
        raise error
    return Outcome.UNREACHABLE if isinstance(error, UnreachableError) else Outcome.LOST
