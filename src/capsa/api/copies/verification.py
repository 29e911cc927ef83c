"""Verify the copies of files, and have missing ones made."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, Protocol, TypeAlias, TypedDict

from msgspec import Struct, field
from msgspec.structs import replace

from capsa.api.catalog.lookup import refuse_caps
from capsa.api.results import Verification
from capsa.api.snapshots.listing import Snapshot
from capsa.api.targets.outcomes import TargetUpdate
from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies import verification
from capsa.client.copies.counts import BATCH_MAX, wait_for_inheritance
from capsa.client.copies.replication import ask_replication
from capsa.client.copies.verification import CopyVerifier
from capsa.client.link import ControlClient
from capsa.client.needs.unneeded import disregard_unnamed
from capsa.client.needs.walk import Need, NeededData
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import PathRange, PathRanges
from capsa.core.control.copies import Repairs
from capsa.core.copies.grades import Grade, Replication
from capsa.core.copies.holder_status import bits_of
from capsa.core.files.names import as_stored_path, nothing_under, prefix_spellings
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.files.restore_paths import Selection
from capsa.core.hash_set import HashSet
from capsa.core.ids import ClaimId
from capsa.core.members.named_nodes import AwayLine
from capsa.core.snapshots.listing import UNCLAIMED

VerifiedVersion: TypeAlias = verification.VerifiedVersion

_POLL_SECONDS: Final = 0.5
_NAMED_MAX: Final = 1000


class CatalogReader(Protocol):
    """Access to the node and the current catalog, as both `CommandContext` and `Recorder` provide it."""

    @property
    def link(self) -> ControlClient: ...
    async def contents(self) -> CurrentContents: ...


class Observers(TypedDict, total=False):
    """The optional progress callbacks of `verify_copies`."""

    on_version: Callable[[VerifiedVersion], None]
    on_repair: Callable[[int], None]
    progress: Callable[[int], None]


class CopyReport(Struct):
    """The totals of a verification or repair. `Verification` documents the fields that both classes have."""

    files: int = 0
    blocks: int = 0
    missing: int = 0
    corrupt: int = 0
    lost: int = 0
    repaired: int = 0
    left: int = 0
    """The number of blocks that still have too few copies, including lost blocks."""
    takers: int = 0
    """The number of other nodes that accept new blocks."""
    wanted: int = 0
    """The highest number of copies that any of the blocks should have."""
    away: tuple[AwayLine, ...] = ()
    """The nodes that did not answer."""
    lacking: dict[str, None] = field(default_factory=dict)
    damaged_snapshots: tuple[Snapshot, ...] = ()
    unchecked_snapshots: int = 0
    """The number of snapshots whose file listing is unreachable. Each also counts as one missing block."""
    renewed: int = 0
    released: int = 0
    unexplained: int = 0
    unchecked: int = 0
    targets: tuple[TargetUpdate, ...] = ()
    needs_target: bool = False
    absent_targets: tuple[str, ...] = ()
    """The names of the targets that could not be read."""
    loss_advice: str = ""
    """What to try before lost data is given up."""
    lost_catalogs: tuple[str, ...] = ()

    def update(self, later: CopyReport) -> None:
        """Update the remaining and repaired problems from a later verification that followed a repair."""
        self.left, self.lost, self.damaged_snapshots = later.left, later.lost, later.damaged_snapshots
        self.repaired, self.unchecked = max(0, self.missing - later.left), later.unchecked

    @property
    def verification(self) -> Verification:
        """Return the totals as the public `Verification`."""
        return Verification(
            self.files,
            self.blocks,
            self.missing,
            self.corrupt,
            self.repaired,
            self.lost,
            tuple(self.lacking),
            tuple(one.id for one in self.damaged_snapshots),
            self.renewed,
            self.released,
            self.unexplained,
            self.unchecked,
            tuple(one.name for one in self.targets if one.state != "current"),
            self.needs_target,
            self.lost_catalogs,
        )


async def verify_copies(
    connection: CatalogReader,
    path: str = "",
    *,
    deep: bool = False,
    repair: bool = False,
    on_version: Callable[[VerifiedVersion], None] = lambda found: None,
    on_repair: Callable[[int], None] = lambda missing: None,
    progress: Callable[[int], None] = lambda size: None,
    shape: Shape = DEFAULT_SHAPE,
) -> CopyReport:
    """Verify the copies of all versions of a file, a folder or a path prefix; by default of all files.

    This includes the versions in snapshots and, if no path is given, all metadata. `on_version` receives the findings
    for each version. Raises `NotFoundError` if no file matches.

    If `repair` is set, missing copies are created, and `on_repair` receives the number of blocks with too few copies.
    The node continues the repair if the call is cancelled.
    """
    link, contents = connection.link, await connection.contents()
    refuse_caps(path)
    within = await _select(contents, path) if as_stored_path(path) else None
    if repair:
        await wait_for_inheritance(link)
        await disregard_unnamed(link, contents)
    verifier = CopyVerifier(link, deep=deep, repair=repair, progress=progress, shape=shape)
    left = report = await _VerificationPass(await NeededData.open(link, contents), verifier, on_version).run(within)
    if not report.blocks and within is not None:
        raise nothing_under(path)
    if repair and report.missing:
        on_repair(report.missing)
        while True:
            report.takers = await _finish_repairs(link)
            verifier = CopyVerifier(link, repair=True, shape=shape)
            again = await _VerificationPass(await NeededData.open(link, contents), verifier, lambda found: None).run(
                within
            )
            gained, left = left.missing - again.missing, again
            if not left.missing or gained <= 0:
                break
    report.update(left)
    return report


class _VerificationPass:
    """One pass that verifies the copies of the data in the catalog and the snapshots, and builds a report.

    A file version that the catalog and snapshots share is read and reported once.
    """

    def __init__(
        self, needed: NeededData, verifier: CopyVerifier, on_version: Callable[[VerifiedVersion], None]
    ) -> None:
        self._needed = needed
        self._verifier = verifier
        self._on_version = on_version
        self._report = CopyReport()
        self._metadata = VerifiedVersion()
        self._verified = set[int]()
        """The file versions that have been verified, each identified by the hash of its read capability."""
        self._lacking = set[int]()
        """The file versions that have too few copies, each identified by the hash of its read capability."""
        self._lost = set[int]()
        """The file versions that have lost blocks, each identified by the hash of its read capability."""
        self._claims = set[ClaimId]()
        """The claims (requests to keep blocks) of snapshots that this pass has verified, so that it can skip them."""
        self._damaged = 0
        self._imports = bits_of(place for place, one in enumerate(needed.snapshots) if one.imported)
        """The imported snapshots, as a bit mask like `Need.snapshots`."""
        self._imported_paths = HashSet()

    async def run(self, within: Sequence[PathRange] | None) -> CopyReport:
        needed, report = self._needed, self._report
        needs = needed.everything() if within is None else (need async for _, need in needed.versions(within))
        async for batch in abatched(needs, BATCH_MAX):
            await self._verify_catalog_versions([need for need in batch if need.view])
            await self._verify_snapshot_versions(
                [(need.version, need) for need in batch if need.version and need.snapshots]
            )
            await self._count_imported([one.version for one in batch if one.version and one.snapshots & self._imports])
            if pages := [(need.device, need.claim, need.block) for need in batch if need.version is None]:
                await self._verifier.verify_pages(self._metadata, pages, needed.contents.copies)
        if within is None:
            self._add(self._metadata)
        asked = PathRanges(within or [PathRange()])
        selected = bits_of(
            place
            for place, one in enumerate(needed.snapshots)
            if any(map(asked.within, PathRange.of_folder(one.prefix)))
        )
        damaged = needed.select((self._damaged | needed.pages.lost) & selected)
        report.unchecked_snapshots = (needed.pages.out_of_reach & selected).bit_count()
        report.missing += report.unchecked_snapshots
        report.damaged_snapshots = tuple(replace(Snapshot.of(one), damaged=True) for one in damaged)
        report.left = report.missing
        report.away = tuple(self._verifier.away.values())
        return report

    async def _verify_catalog_versions(self, needs: Sequence[Need]) -> None:
        """Verify the copies of file versions that the catalog lists, and add the results to the report."""
        self._report.files += sum(
            need.entry is need.view.versions[0] for need in needs if need.view and need.view.versions
        )
        versions = [need.version for need in needs if need.version]
        known = await ask_replication(self._needed.link, (version.claim for version in versions))
        for version, found in zip(versions, await self._verifier.verify_versions(versions), strict=True):
            self._add_version(version, found, known[version.claim])

    async def _count_imported(self, versions: Sequence[VersionEntry]) -> None:
        """Count each file of an imported snapshot once. Files that the catalog lists are counted already."""
        paths = {one.key for one in versions if not one.is_folder_metadata and one.key not in self._imported_paths}
        if paths:
            for path, view in (await self._needed.contents.look_up_all(paths)).items():
                self._imported_paths.add(path)
                self._report.files += not view.versions

    async def _verify_snapshot_versions(self, shown: Sequence[tuple[VersionEntry, Need]]) -> None:
        """Verify the file versions in snapshots. A version is verified again only if its claim lacks copies."""
        known = await ask_replication(self._needed.link, (version.claim for version, _ in shown))

        def is_due(version: VersionEntry) -> bool:
            replication = known[version.claim]
            is_short = replication.claimed and replication.grade not in (Grade.SAFE, Grade.ASLEEP, Grade.UNCOPIED)
            is_doubtful = (is_short and version.claim not in self._claims) or _is_unclaimed(version, replication)
            return is_doubtful or hash(version.cap) not in self._verified

        due = {(version.claim, version.cap): (version, need) for version, need in shown if is_due(version)}.values()
        for (version, need), found in zip(
            due, await self._verifier.verify_versions([one for one, _ in due]), strict=True
        ):
            self._claims.add(version.claim)
            mark, replication = hash(version.cap), known[version.claim]
            is_news = found.missing or _is_unclaimed(version, replication) or mark not in self._verified
            if (is_news and mark not in self._lacking) or (found.lost and mark not in self._lost):
                found.snapshot = self._needed.select(need.snapshots)[-1].id
                self._add_version(version, found, replication)
        for version, need in shown:
            self._damaged |= need.snapshots if hash(version.cap) in self._lost else 0

    def _add_version(self, version: VersionEntry, found: VerifiedVersion, replication: Replication) -> None:
        # Without a claim, the version's copies may be deleted at any time, so all its blocks count as missing.
        if _is_unclaimed(version, replication):
            found.missing = found.blocks
        if self._needed.snapshots:
            self._verified.add(mark := hash(version.cap))
            if found.missing:
                self._lacking.add(mark)
            if found.lost:
                self._lost.add(mark)
        self._add(found)

    def _add(self, found: VerifiedVersion) -> None:
        report = self._report
        report.blocks += found.blocks
        report.missing += found.missing
        report.corrupt += found.damaged
        report.lost += found.lost
        report.unchecked += found.unchecked
        report.wanted = max(report.wanted, found.copies.wanted)
        if found.missing and found.path and len(report.lacking) < _NAMED_MAX:
            report.lacking[found.path] = None
        self._on_version(found)


def _is_unclaimed(version: VersionEntry, replication: Replication) -> bool:
    return replication.released or version.claim == UNCLAIMED


async def _finish_repairs(link: ControlClient) -> int:
    """Wait until the node has made what copies it can; return how many other nodes take blocks."""
    while True:
        reply = await link.ask(Repairs())
        if not reply.under_way:
            return reply.takers
        await asyncio.sleep(_POLL_SECONDS)


async def _select(contents: CurrentContents, path: str) -> list[PathRange]:
    """Return the path ranges to verify: the file or folder with this path if it exists, else all with this prefix."""
    folder = await contents.spelling(Selection.spellings(path))
    named = PathRange.of_folder(folder)[-1:] if path.endswith("/") else PathRange.of_folder(folder)
    for paths in named:
        if await contents.kept(paths, 1):
            return named
    return [PathRange.under(await contents.spelling(prefix_spellings(path), prefix=True))]
