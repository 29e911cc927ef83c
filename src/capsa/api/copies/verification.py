"""Verify the copies of files, and have missing ones made."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Final

from msgspec import Struct

from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.verification import CopyVerifier, VerifiedVersion
from capsa.client.link import HomeLink
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import KeyView
from capsa.core.control.copies import Repairs, RepairsReply
from capsa.core.control.status import AwayLine
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import as_key, nothing_under, prefix_spellings
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.files.restore_paths import Selection
from capsa.errors import UsageError

_LOOK_SECONDS: Final = 0.5


class CopyReport(Struct):
    """Sums over all versions that were verified.

    `missing` blocks had fewer copies than wanted; of `corrupt` copies the bytes were damaged. `repaired` blocks have
    all copies again, and `left` do not, of which `lost` are on no node. Up to `wanted` copies of a block should exist;
    `takers` other nodes take blocks. Nodes in `away` do not answer; those in `sampled` did not read whole blocks.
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


async def verify_copies(
    link: HomeLink,
    contents: CurrentContents,
    key: str = "",
    *,
    deep: bool = False,
    repair: bool = False,
    tell: Callable[[VerifiedVersion], None] = lambda found: None,
    repairing: Callable[[int], None] = lambda missing: None,
    progress: Callable[[int], None] = lambda size: None,
    shape: Shape = DEFAULT_SHAPE,
) -> CopyReport:
    """Verify all versions of a file, of all in a folder, or of all whose keys begin so; by default of everything.

    Everything includes the catalog. `tell` is called once for each version. With `repair`, missing copies are made, and
    `repairing` is called with the number of blocks that lack some; the node goes on if this is cancelled. Raises
    `NotFoundError` if there is no file.
    """
    if looks_like_cap(key):  # a secret: it is not repeated
        raise UsageError("This is a cap, but a key is needed.", "See 'capsa ls' for the keys.")
    views = await _select(contents, key)
    catalog = None if as_key(key) else contents  # without it, nothing is found after the loss of this home
    report = await _verify(
        CopyVerifier(link, deep=deep, repair=repair, progress=progress, shape=shape), views(), catalog, tell
    )
    if not report.files and catalog is None:
        raise nothing_under(key)
    left = report
    if repair and report.missing:
        repairing(report.missing)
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
    tell: Callable[[VerifiedVersion], None] = lambda found: None,
) -> CopyReport:
    report = CopyReport()

    async def versions() -> AsyncIterator[VersionEntry]:
        async for view in views:
            report.files += bool(view.versions)
            for version in (*view.versions, *view.metadata):
                yield version

    def add(found: VerifiedVersion) -> None:
        report.blocks += found.blocks
        report.missing += found.missing
        report.corrupt += found.damaged
        report.lost += found.lost
        report.wanted = max(report.wanted, found.copies.wanted)
        tell(found)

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
    selection = Selection(await contents.spelling(Selection.spellings(key)))

    async def named() -> AsyncIterator[KeyView]:
        if selection.key and not key.endswith("/"):
            yield await contents.look_up(selection.key)
        async for view in contents.scan_all(selection.prefix):
            yield view

    async for view in named():
        if view.versions:
            return named
    prefix = await contents.spelling(prefix_spellings(key), prefix=True)
    return lambda: contents.scan_all(prefix)
