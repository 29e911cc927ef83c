"""Find the file versions that were removed after their cap, or the cap of their folder, had been shared."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.link import ControlClient
from capsa.client.listings.pages import ListingPages
from capsa.client.listings.snapshots import read_snapshots
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.removals import shared_roots
from capsa.core.files.caps import Cap
from capsa.core.files.pages import Kind
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.record import SHARED


async def has_shares(link: ControlClient, contents: CurrentContents) -> bool:
    """Whether the catalog has any shared folder, or any file that was shared, even if it is removed."""
    async for view in contents.scan_all():
        if shared_roots(view.removals):
            return True
    return any(one.name == SHARED for one in await read_snapshots(link, contents))


async def find_removed_shares(contents: CurrentContents) -> list[VersionEntry]:
    """Return one removed version for each shared cap that is no longer meant to read anything, sorted by path.

    A cap is meant to stay valid if its file was restored, or was moved and is still stored.
    """
    removed: dict[Cap, VersionEntry] = {}
    moved: dict[Cap, VersionEntry] = {}
    valid = set[Cap]()
    async for view in contents.scan_all():
        if shared := shared_roots(view.removals):
            valid.update(one.cap for one in view.versions if one.root in shared)
            # Only the newest entry with a cap counts, because a file may have been restored and then moved.
            for version in {one.cap: one for one in reversed(view.removed) if one.root in shared}.values():
                (moved if view.has_moved(version) else removed)[version.cap] = version
    found = {one.cap: one for one in await _stored_nowhere(contents, list(moved.values()))} | removed
    return sorted((one for cap, one in found.items() if cap not in valid), key=lambda one: one.key)


async def find_removed_in_shared_folders(link: ControlClient, contents: CurrentContents) -> list[VersionEntry]:
    """Return the files that a shared folder still shows, although they were removed since, sorted by path."""
    removed, moved = list[VersionEntry](), list[VersionEntry]()
    async for files in abatched(_files_of_shared_folders(link, contents), LIST_MAX):
        views = await contents.look_up_all(one.key for one in files)
        for version in files:
            if (view := views[version.key]).removed and not view.versions:
                (moved if view.has_moved(view.removed[0]) else removed).append(version)
    return sorted([*removed, *await _stored_nowhere(contents, moved)], key=lambda one: one.key)


async def _files_of_shared_folders(link: ControlClient, contents: CurrentContents) -> AsyncIterator[VersionEntry]:
    listings = [one.record.listing for one in await read_snapshots(link, contents) if one.name == SHARED]
    async for version, _ in (await ListingPages.read(link, listings)).versions():
        if version.kind is Kind.FILE:
            yield version


async def _stored_nowhere(contents: CurrentContents, versions: Sequence[VersionEntry]) -> list[VersionEntry]:
    """Return the versions whose content no path has any more."""
    if gone := {one.digest for one in versions}:
        async for view in contents.scan_all():
            gone.difference_update(one.digest for one in view.versions)
    return [one for one in versions if one.digest in gone]
