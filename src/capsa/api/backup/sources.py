"""Turn the settings of a backup into the sources of a put: a folder, a file, or the output of a command."""

from __future__ import annotations

import os
import stat
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from capsa.api.backup.hooks import open_output
from capsa.api.backup.settled import check_folder
from capsa.api.files.sources import PutSources, make_sources
from capsa.api.home.connection import CommandContext
from capsa.api.home.places import local, without_links
from capsa.api.snapshots.file_warnings import read_acknowledged_placeholders
from capsa.api.snapshots.listing import find_recorded_snapshots
from capsa.api.snapshots.restores import UnfinishedRestore, read_all_unfinished, read_unfinished
from capsa.client.files.blocks import unless_unreadable
from capsa.client.files.disk_paths import status_of
from capsa.client.gets.order import selected
from capsa.client.listings.snapshots import open_snapshot
from capsa.client.scan.exclude_files import ExcludedFileError, ExcludeFiles
from capsa.client.scan.exclusions import matches_source
from capsa.client.scan.mounts import CACHE_TAG
from capsa.client.scan.walk import shown
from capsa.client.snapshots.series import newest_first
from capsa.core.backup.settings import BackupSettings
from capsa.core.files.restore_paths import Selection
from capsa.core.hash_set import HashSet
from capsa.platform.source_files import allow_downloads

__all__ = ["ExcludeFiles", "ExcludedFileError", "check_not_excluded", "sources_of", "with_unfinished_restores"]


def sources_of(
    root: Path, settings: BackupSettings, exclude_files: ExcludeFiles, *, had: int = 0, may_be_empty: bool = False
) -> PutSources:
    """Build the upload sources for a backup from its settings, including all exclusions.

    `had` is the number of files at the last backup. Raises an error if the folder is unreadable or has become empty, or
    if an exclude file cannot be used.
    """
    if settings.stdin_from:
        output = partial(open_output, settings.stdin_from, Path(settings.folder).parent, may_be_empty=may_be_empty)
        return make_sources([], settings.key, homes=[root], streams=[output], snapshot=True)
    check_folder(settings.folder, had)
    check_not_excluded(settings)
    sources = make_sources(
        [settings.folder],
        settings.key,
        homes=[root],
        exclude=settings.exclude,
        one_file_system=settings.one_file_system,
        snapshot=True,
    )
    sources.placeholders.acknowledged = read_acknowledged_placeholders(root, settings.key)
    files, exclusions = [str(local(path)) for path in settings.exclude_file], sources.exclusions
    exclusions.listed = exclude_files.patterns_for(files, settings.folder, exclusions.warn)
    tags = settings.exclude_if_present if settings.caches else (CACHE_TAG, *settings.exclude_if_present)
    if downloads := settings.download_cloud_files:
        allow_downloads()
    scan_limits = replace(
        sources.scan_limits, specials=True, tags=tags, size_max=settings.exclude_larger_than, downloads=downloads
    )
    return replace(sources, scan_limits=scan_limits, takes_changing=True)


def check_not_excluded(settings: BackupSettings) -> None:
    """Raise `ExcludedFileError` if the source is a single file that a pattern or the size limit leaves out."""
    if settings.stdin_from or (status := status_of(settings.folder)) is None or not stat.S_ISREG(status.st_mode):
        return
    is_large = settings.exclude_larger_than is not None and status.st_size > settings.exclude_larger_than
    if is_large or matches_source(settings.exclude, Path(settings.folder)):
        option = "--exclude-larger-than" if is_large else "--exclude"
        raise ExcludedFileError(f"{option} excludes {shown(settings.folder)}.", "To back it up, change that option.")


async def with_unfinished_restores(
    connection: CommandContext, settings: BackupSettings, sources: PutSources
) -> PutSources:
    """Add the paths of unfinished restores to a backup's sources, so that missing files are not taken for deleted."""
    if (restores := read_all_unfinished(connection.home.root)) is None:
        restores = [*read_unfinished(connection.home.root), await _assume_restore(connection, settings)]
    if not (restores := [one for one in restores if one.affects(settings.key, settings.folder)]):
        return sources
    keys, snapshots = HashSet(), {one.id: one for one in await find_recorded_snapshots(connection)}
    for restore in restores:
        snapshot = None if restore.checkpoint else snapshots.get(restore.snapshot)
        contents = open_snapshot(connection.link, snapshot) if snapshot else await connection.contents()
        with unless_unreadable():
            async for version in selected(contents, Selection(restore.key)):
                keys.add(version.key)
    return replace(sources, unfinished=keys)


async def _assume_restore(connection: CommandContext, settings: BackupSettings) -> UnfinishedRestore:
    """Guess which restore was interrupted, because the record of unfinished restores cannot be read.

    The guess is an in-place restore of the folder's last backup, so that a backup does not take missing files for
    deleted.
    """
    backups = newest_first(one for one in await find_recorded_snapshots(connection) if one.prefix == settings.key)
    target = os.fsencode(without_links(Path(settings.folder)))
    return UnfinishedRestore(settings.key, target, backups[0].id if backups else "", in_place=True)
