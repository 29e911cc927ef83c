"""The names under which a mount shows snapshots: a folder for each time, and a link for each name."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import tzinfo
from typing import Final

from capsa.core.files.pages import NAME_SIZE_MAX
from capsa.core.snapshots.moments import local_time
from capsa.core.snapshots.selector import ID_SHOWN, SnapshotLike

LATEST: Final = "latest"


def name_folders(
    snapshots: Sequence[SnapshotLike], given: Mapping[str, str], zone: tzinfo | None = None
) -> dict[str, str]:
    """Map each snapshot's id to its folder name in a mount, keeping the names that were assigned before.

    A name is a local time, as `--at` takes it. It never passes to another snapshot: the kernel caches files by path.
    """
    names, taken = dict(given), set(given.values())
    for one in sorted(snapshots, key=lambda one: (one.created, one.id)):
        if one.id not in names:
            time = local_time(one.created, zone).isoformat(timespec="seconds")
            names[one.id] = f"{time}-{one.id[:ID_SHOWN]}" if time in taken else time
            taken.add(names[one.id])
    return names


def name_links(snapshots: Sequence[SnapshotLike], folders: Mapping[str, str]) -> dict[str, str]:
    """Return a mount's symbolic links: from each sanitized snapshot name to its newest snapshot's folder."""
    links: dict[str, str] = {}
    taken = {"", ".", "..", LATEST, *folders.values()}
    newest = {one.name: one for one in sorted(snapshots, key=lambda one: (one.created, one.number)) if one.name}
    for one in newest.values():
        fitting = one.name.replace("/", "-").replace("\0", "").encode()[: NAME_SIZE_MAX - 1 - ID_SHOWN]
        name = fitting.decode(errors="ignore")
        links[f"{name}-{one.id[:ID_SHOWN]}" if name in taken or name in links else name] = folders[one.id]
    return links
