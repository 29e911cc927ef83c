"""Verify the copies of files, and have missing ones made."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Final, Protocol, TypeAlias

from msgspec import Struct, field

from capsa.api.catalog.lookup import refuse_caps
from capsa.api.results import Verification
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies import verification
from capsa.client.copies.counts import wait_for_inheritance
from capsa.client.copies.unclaimed import claim_again
from capsa.client.copies.verification import CopyVerifier
from capsa.client.link import HomeLink
from capsa.client.unnamed_claims import disregard_unnamed
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import KeyView
from capsa.core.control.copies import Repairs, RepairsReply
from capsa.core.control.status import AwayLine
from capsa.core.files.names import as_key, nothing_under, prefix_spellings
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.files.restore_paths import Selection

VerifiedVersion: TypeAlias = verification.VerifiedVersion

_LOOK_SECONDS: Final = 0.5
_NAMED_MAX: Final = 1000


class CatalogReader(Protocol):
    """What verifying needs of a `HomeConnection`; a `Recorder` has it, too."""

    @property
    def link(self) -> HomeLink: ...
    async def contents(self) -> CurrentContents: ...


class CopyReport(Struct):
    """Sums over all versions that were verified.

    `missing` blocks had fewer copies than wanted; of `corrupt` copies the bytes were damaged. `repaired` blocks have
    all copies again, and `left` do not, of which `lost` are on no node. Up to `wanted` copies of a block should exist;
    `takers` other nodes take blocks. Nodes in `away` do not answer; those in `sampled` did not read whole blocks.
    `lacking` has the keys of up to 1,000 files with missing copies.
    """

    files: int = 0
    blocks: int = 0
    missing: int = 0
    corrupt: int = 0
    lost: int = 0
    repaired: int = 0
    left: int = 0
    takers: int = 0
    wanted: int = 0
    away: tuple[AwayLine, ...] = ()
    sampled: tuple[AwayLine, ...] = ()
    lacking: dict[str, None] = field(default_factory=dict)

    @property
    def verification(self) -> Verification:
        """Return the sums as programs see them."""
        return Verification(
            self.files, self.blocks, self.missing, self.corrupt, self.repaired, self.lost, tuple(self.lacking)
        )


async def verify_copies(
    connection: CatalogReader,
    key: str = "",
    *,
    deep: bool = False,
    repair: bool = False,
    on_version: Callable[[VerifiedVersion], None] = lambda found: None,
    on_repair: Callable[[int], None] = lambda missing: None,
    progress: Callable[[int], None] = lambda size: None,
    shape: Shape = DEFAULT_SHAPE,
) -> CopyReport:
    """Verify all versions of a file, of all in a folder, or of all whose keys begin so; by default of everything.

    Everything includes the catalog. `on_version` gets the findings for each version. With `repair`, missing copies are
    made, and `on_repair` gets the number of blocks that lack some; the node goes on if this is cancelled. Raises
    `NotFoundError` if there is no file.
    """
    link, contents = connection.link, await connection.contents()
    refuse_caps(key)
    views = await _select(contents, key)
    if repair:
        await wait_for_inheritance(link)
        await disregard_unnamed(link, contents)
        if not as_key(key):
            await claim_again(link, contents, shape)
    catalog = None if as_key(key) else contents  # without it, nothing is found after the loss of this home
    report = await _verify(
        CopyVerifier(link, deep=deep, repair=repair, progress=progress, shape=shape), views(), catalog, on_version
    )
    if not report.files and catalog is None:
        raise nothing_under(key)
    left = report
    if repair and report.missing:
        on_repair(report.missing)
        while True:
            report.takers = await _finish_repairs(link)
            again = await _verify(CopyVerifier(link, repair=True, shape=shape), views(), catalog)
            gained, left = left.missing - again.missing, again
            if not left.missing or gained <= 0:
                break
    report.left, report.lost = left.missing, left.lost
    report.repaired = max(0, report.missing - left.missing)
    return report


async def _verify(
    verifier: CopyVerifier,
    views: AsyncIterator[KeyView],
    catalog: CurrentContents | None,
    on_version: Callable[[VerifiedVersion], None] = lambda found: None,
) -> CopyReport:
    report = CopyReport()

    async def versions() -> AsyncIterator[VersionEntry]:
        async for view in views:
            report.files += bool(view.versions)
            for version in view.readable:
                yield version

    def add(found: VerifiedVersion) -> None:
        report.blocks += found.blocks
        report.missing += found.missing
        report.corrupt += found.damaged
        report.lost += found.lost
        report.wanted = max(report.wanted, found.copies.wanted)
        if found.missing and found.key and len(report.lacking) < _NAMED_MAX:
            report.lacking[found.key] = None
        on_version(found)

    async for found in verifier.verify(versions()):
        add(found)
    if catalog is not None:
        add(await verifier.verify_catalog(catalog))
    report.away = tuple(verifier.away.values())
    report.sampled = tuple(verifier.sampled.values())
    return report


async def _finish_repairs(link: HomeLink) -> int:
    """Wait until the node has made what copies it can; return how many other nodes take blocks."""
    while True:
        reply = await link.ask(Repairs(), RepairsReply)
        if not reply.under_way:
            return reply.takers
        await asyncio.sleep(_LOOK_SECONDS)


async def _select(contents: CurrentContents, key: str) -> Callable[[], AsyncIterator[KeyView]]:
    """Return what yields the keys that are meant: the file or folder of that name, else those that begin so."""
    folder = await contents.spelling(Selection.spellings(key))

    def named() -> AsyncIterator[KeyView]:
        return (view async for view in contents.scan_folder(folder) if view.key != folder or not key.endswith("/"))

    async for view in named():
        if view.versions:
            return named
    prefix = await contents.spelling(prefix_spellings(key), prefix=True)
    return lambda: contents.scan_all(prefix)
