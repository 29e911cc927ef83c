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
    root: Path, rule: BackupSettings, exclude_files: ExcludeFiles, *, had: int = 0, may_be_empty: bool = False
) -> PutSources:
    """Return what a backup reads. Raises as `check_folder` for a folder that `had` files, and for exclude files."""
    if rule.stdin_from:
        output = partial(open_output, rule.stdin_from, Path(rule.folder).parent, may_be_empty=may_be_empty)
        return make_sources([], rule.key, homes=[root], streams=[output], snapshot=True)
    check_folder(rule.folder, had)
    check_not_excluded(rule)
    sources = make_sources(
        [rule.folder], rule.key, homes=[root], exclude=rule.exclude, one_file_system=rule.one_file_system, snapshot=True
    )
    sources.placeholders.acknowledged = read_acknowledged_placeholders(root, rule.key)
    files, exclusions = [str(local(path)) for path in rule.exclude_file], sources.exclusions
    exclusions.listed = exclude_files.patterns_for(files, rule.folder, exclusions.warn)
    tags = rule.exclude_if_present if rule.caches else (CACHE_TAG, *rule.exclude_if_present)
    if downloads := rule.download_cloud_files:
        allow_downloads()
    borders = replace(sources.borders, specials=True, tags=tags, size_max=rule.exclude_larger_than, downloads=downloads)
    return replace(sources, borders=borders, takes_changing=True)


def check_not_excluded(rule: BackupSettings) -> None:
    """Raise `ExcludedFileError` if the source is a single file that a pattern or the size limit leaves out."""
    if rule.stdin_from or (status := status_of(rule.folder)) is None or not stat.S_ISREG(status.st_mode):
        return
    is_large = rule.exclude_larger_than is not None and status.st_size > rule.exclude_larger_than
    if is_large or matches_source(rule.exclude, Path(rule.folder)):
        option = "--exclude-larger-than" if is_large else "--exclude"
        raise ExcludedFileError(f"{option} excludes {shown(rule.folder)}.", "To back it up, change that option.")


async def with_unfinished_restores(connection: CommandContext, rule: BackupSettings, sources: PutSources) -> PutSources:
    """Return the sources with the keys that unfinished restores are to write into their folder."""
    if (restores := read_all_unfinished(connection.home.root)) is None:
        restores = [*read_unfinished(connection.home.root), await _assume_restore(connection, rule)]
    if not (restores := [one for one in restores if one.affects(rule.key, rule.folder)]):
        return sources
    keys, snapshots = HashSet(), {one.id: one for one in await find_recorded_snapshots(connection)}
    for restore in restores:
        snapshot = None if restore.checkpoint else snapshots.get(restore.snapshot)
        contents = open_snapshot(connection.link, snapshot) if snapshot else await connection.contents()
        with unless_unreadable():
            async for version in selected(contents, Selection(restore.key)):
                keys.add(version.key)
    return replace(sources, unfinished=keys)


async def _assume_restore(connection: CommandContext, rule: BackupSettings) -> UnfinishedRestore:
    """Return the restore that stands in for an unreadable record: that of this folder's last backup, in place."""
    backups = newest_first(one for one in await find_recorded_snapshots(connection) if one.prefix == rule.key)
    target = os.fsencode(without_links(Path(rule.folder)))
    return UnfinishedRestore(rule.key, target, backups[0].id if backups else "", in_place=True)
