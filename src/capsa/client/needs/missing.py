"""Find the files and snapshots that cannot be restored now, because a block is neither here nor within reach."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.copies.forecast import prove_remains
from capsa.client.files.blocks import unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.needs.walk import NeededData
from capsa.core.catalog.disk_names import full_path
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.status import Holders
from capsa.core.messages import LIST_MAX

_NAMED_MAX: Final = 1000


class Missing(Struct):
    """The files and snapshots that cannot be restored at the moment."""

    files: int = 0
    """How many files of the catalog lack their current version or an earlier one."""
    paths: list[str] = []
    """The paths of the first thousand files that cannot be restored."""
    snapshots: list[str] = []
    """The ids of the snapshots that cannot be restored completely."""
    is_catalog_whole: bool = False

    @property
    def is_nothing(self) -> bool:
        return self.is_catalog_whole and not (self.files or self.snapshots)


async def find_missing(link: ControlClient, contents: CurrentContents) -> Missing:
    """Find the files and snapshots with blocks that no reachable node or target has, without reading their content."""
    missing, damaged, last_path = Missing(), 0, None
    # The results are cached by the hash of the cap, because most versions are both in the catalog and in snapshots.
    is_readable: dict[int, bool] = {}
    with unless_unreadable():
        needed = await NeededData.open(link, contents)
        async for batch in abatched(needed.versions(), LIST_MAX):
            new = {hash(version.cap): version for version, _ in batch if hash(version.cap) not in is_readable}
            lost = {hash(one.cap) for one in await _find_unreadable(link, contents, list(new.values()))}
            is_readable |= {mark: mark not in lost for mark in new}
            for version, need in batch:
                if not is_readable[hash(version.cap)]:
                    damaged |= need.snapshots
                    if need.view is not None and version.key != last_path:
                        last_path, missing.files = version.key, missing.files + 1
                        missing.paths += [full_path(version)] * (missing.files <= _NAMED_MAX)
        missing.snapshots = [one.id for one in needed.select(damaged | needed.pages.unreadable)]
        missing.is_catalog_whole = not (contents.gaps or contents.lost_catalogs)
    return missing


async def _find_unreadable(
    link: ControlClient, contents: CurrentContents, versions: Sequence[VersionEntry]
) -> Sequence[VersionEntry]:
    """Return the versions with unavailable blocks.

    Members are asked only if this computer and its targets lack some.
    """
    for question in (partial(Holders, here_only=True), partial(Holders, here_only=False)):
        proofs = await prove_remains(link, versions, home=contents.owner.device, question=question)
        versions = [version for version, proof in zip(versions, proofs, strict=True) if not proof.readable]
    return versions
