"""Resolve conflicts between a compaction (repacking) and another computer's concurrent removal or sharing of a file.

Readers already apply a version's removal to its repacked entry (`capsa.core.catalog.lineage`). This module records such
removals in the catalog, which releases the claims and informs older capsa releases. It also returns shared versions to
the old packs to which their caps (share tokens) point.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from capsa.client.bin.restorer import RESTORED_MAX, RestoreRequest
from capsa.client.catalog.contents import CatalogView
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.commit.removal import PATHS_MAX
from capsa.client.puts.file_writer import FileWriter
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.moves import displaced_shares, is_shared
from capsa.core.catalog.view import PathView


async def resolve_conflicts(files: FileWriter) -> list[str]:
    """Reconcile compaction (repacking) with other computers' concurrent removals and sharing of the repacked files.

    Returns the paths of files whose caps (share tokens) are invalid until they are shared again. Does nothing while
    parts of the catalog are unavailable.
    """
    contents = await files.catalog.contents()
    if contents.gaps:
        return []
    removed, displaced = list[str](), list[RestoreRequest]()
    has_displaced = False
    async for view in contents.scan_all():
        if view.implicitly_removed:
            removed.append(view.path)
        for version in displaced_shares(view):
            has_displaced = True
            if _is_still_stored(view, version):
                displaced.append(RestoreRequest(version, view.path))
    for paths in batched(removed, PATHS_MAX):
        await files.recorder.transact(partial(_record_removals, paths))
    for requests in batched(displaced, RESTORED_MAX):
        await files.restorer.reinstate(requests, only_if=_is_still_stored)
    return await _find_invalid_caps(await files.catalog.contents()) if has_displaced else []


def _is_still_stored(view: PathView, version: VersionEntry) -> bool:
    """Whether a shared file version that compaction has repacked still exists, neither removed nor renamed."""
    return any(old.dot == version.dot and new in view.versions for old, new in displaced_shares(view).items())


async def _record_removals(paths: Sequence[str], transaction: CatalogTransaction) -> None:
    for view in (await transaction.before.look_up_all(paths)).values():
        for version in view.implicitly_removed:
            # The claim of a moved version may keep the renamed file's only remote copy: reconciliation checks that.
            has_moved = view.has_moved(version)
            transaction.remove(view.path, [version], unlisted=has_moved, release=not has_moved)
    await transaction.publish()


async def _find_invalid_caps(contents: CatalogView) -> list[str]:
    """Return the current paths of the files whose shared caps compaction has invalidated, unless shared again."""
    paths, renamed = set[str](), set[tuple[bytes, int]]()
    async for view in contents.scan_all():
        for successor in displaced_shares(view).values():
            if successor not in view.versions:
                renamed.add((successor.digest, successor.mtime_ns))
            elif not is_shared(view, successor):
                paths.add(view.path)
    if renamed:
        async for view in contents.scan_all():
            if any((one.digest, one.mtime_ns) in renamed and not is_shared(view, one) for one in view.versions):
                paths.add(view.path)
    return sorted(paths)
