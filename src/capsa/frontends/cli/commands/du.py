"""`capsa du`: show the sizes of stored folders, the disk space that they use, and how to free it.

The sizes in the ranking are upper bounds, taken before compression, and items below 100 kB are left out.

JSON: `key, files, versions, folders[{key, files, versions, size, older, snapshots}]`, and these fields, in bytes unless
stated otherwise:

- `size`, `older`, `snapshots`: The size of the current versions, of the older versions, and of the files that are only
  in snapshots.
- `removed`, `removed_until`: The size of your removed files and outdated metadata in this computer's bin, and the time
  at which the last of them will be deleted.
- `bin_days`: The minimum number of days until the other computers free the space of removed files.
- `here`, `elsewhere`, `kept_by`: The space that your data uses on this computer, on all other computers, and on other
  members' computers only. These are the figures of [`balance`](#balance), unless `estimated` is true.
- `targets`: Maps each [target](../guides/targets.md) to the space that this computer uses there, regardless of
  `PREFIX`. It is left out if there is no target.
- `missing`: The size of the copies that still have to be sent.
- `binned`: The space that emptying this computer's bin would free.
- `compactable`: The space that [`compact`](#compact) would free in each copy. It is 0 if you give a `PREFIX`.
- `room`: On a server in a cluster, how much more the cluster can store: `size`, `copies`, the number of `servers` that
  were counted, and the names of the `unmeasured[]` ones. Otherwise it is left out.
- `space[]`: The rankings: `place` (`computer`, `target` or `holders`), `names[]`, `short`, and
  `items[{use, name, size, remedies[{action, arguments}]}]`.

With a `PREFIX`, `here` and `elsewhere` are calculated: they are the space that the folder's files and their older
versions should use, counting identical files once and assuming that no file is offloaded. `kept_by` is null in that
case.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import asdict

from capsa.api.search.usage import ClusterRoom, DiskUsage, measure
from capsa.api.space.report import rank_space
from capsa.core.text.quantities import count_of, join, parse_count, show_size
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, safe_line
from capsa.frontends.cli.space import ranking_as_json, ranking_as_lines
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The command lists the folders in PREFIX, largest first. For each folder it shows the number of files, their "
    "size, the size of older versions, and the size of removed files that remain only in snapshots. Identical files "
    "are deduplicated, but each one is counted in its own folder. Without PREFIX, the command also shows the space "
    "that is actually used, including snapshots and the bin, as 'capsa balance' reports it. It then lists the "
    "largest things that can be freed, each with the command that frees it. If this computer, a target or another "
    "member is short of space, it lists what takes the space there. On a server in a cluster, the command also shows "
    "how much more the cluster can store."
)
EXAMPLES: Final = (
    ("capsa du", "show what takes the most space, and how to free it"),
    ("capsa du photos --depth 2", "show two levels of subfolders"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("prefix", nargs="?", default="", metavar="PREFIX", help="a stored folder (default: everything)")
    parser.add_argument(
        "--depth", type=parse_count, default=1, metavar="N", help="levels of subfolders to show (default: 1)"
    )
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Print the size of each stored folder, the local and remote disk space used, and what could be freed."""
    async with connect_command(options, keys=True, members=not options.prefix) as context:
        usage = await measure(context, options.prefix, options.depth)
        rankings = [] if usage.total.key else await rank_space(context)
    costs = {
        name: getattr(usage, name)
        for name in ("here", "elsewhere", "missing", "binned", "removed", "removed_until", "bin_days", "compactable")
    }
    screen.document(
        {
            **asdict(usage.total),
            **costs,
            "folders": usage.folders,
            "kept_by": usage.kept_by,
            "estimated": usage.estimated,
            "space": [ranking_as_json(one) for one in rankings],
            **({"targets": usage.targets} if usage.targets else {}),
            **({"room": usage.room} if usage.room else {}),
        }
    )
    advice = (line for one in rankings for line in ranking_as_lines(one))
    screen.result("\n".join([*_folders_as_lines(usage), ""]))
    screen.report("\n".join([*_places_as_lines(usage), *_room_as_lines(usage.room), *advice]))


def _folders_as_lines(usage: DiskUsage) -> list[str]:
    lines = [f"{'files':>10}  {'current':>8}  {'earlier':>8}  {'deleted':>8}"]
    for folder in (*usage.folders, usage.total):
        sizes = f"{show_size(folder.size):>8}  {show_size(folder.older):>8}  {show_size(folder.snapshots):>8}"
        lines.append(f"{folder.files:>10,}  {sizes}  {folder.key if folder is not usage.total else 'in all'}")
    return lines


def _places_as_lines(usage: DiskUsage) -> list[str]:
    if usage.kept_by is None:
        heading, others = "Expected use of space:", [(usage.elsewhere, "on other computers, in all copies")]
    else:
        heading = "Space used, with snapshots and bins:"
        others = [
            (usage.kept_by, "at other members, in all copies" + " (estimated)" * usage.estimated),
            (usage.elsewhere - usage.kept_by, "on your other computers"),
        ]
    for_all = ", for all folders" if usage.total.key else ""
    others += [(size, f"on the target {safe_line(name)}{for_all}") for name, size in usage.targets.items()]
    others.append((usage.missing, "of copies are still to be sent"))
    places = [(usage.here, "on this computer"), *((size, place) for size, place in others if size)]
    return [heading, *(f"{show_size(size):>10}  {place}" for size, place in places)]


def _room_as_lines(room: ClusterRoom | None) -> list[str]:
    if room is None:
        return []
    copies, servers = count_of(room.copies, "copy", "copies"), count_of(room.servers, "server")
    line = f"The cluster can store about {show_size(room.size)} more, with {copies} on {servers}."
    if room.unmeasured:
        line += f" The space of {safe_line(join(room.unmeasured))} is unknown, and not counted."
    return [line]
