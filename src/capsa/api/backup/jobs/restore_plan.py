"""Choose the folders that "restore all folders" means on a recovered computer."""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct

from capsa.api.backup.jobs.listing import FoundBackup, advise_naming_place, find_backups
from capsa.api.backup.jobs.resume import refuse_place
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.api.home.places import without_links
from capsa.api.snapshots.listing import backed_up_by, find_backed_up, find_snapshots
from capsa.core.backup.records import Candidate, choose_for_restore
from capsa.core.files.names import folders_of
from capsa.errors import RefusedError


class FolderPlan(Struct, frozen=True):
    """The backed-up folders of the owner's other computers, grouped by whether they are restored."""

    chosen: list[FoundBackup]
    """The folders to restore to their recorded paths, in this order."""
    refused: dict[str, RefusedError] = {}
    """The folders whose destination the user must name explicitly, with the reason, by stored path."""
    others: list[FoundBackup] = []
    """The folders of computers that do not seem to be lost. They are restored only if the user names them."""
    has_lost_computer: bool = False
    """Whether a chosen folder belongs to a computer that was replaced or does not answer."""


async def plan_all_folders(connection: CommandContext) -> FolderPlan:
    """Plan to restore the folders of the lost computers, whether or not this computer has replaced them."""
    home, found = connection.home, (await find_backups(connection))[1]
    own = backed_up_by(one for one in await find_snapshots(connection) if one.maker == home.node)
    own |= {one.shown.key for one in found if one.shown.state == "here"}
    found = [one for one in found if one.shown.state == "paused" or one.shown.key not in own]
    online = {line.node for line in await ask_peers(connection.link) if line.state == "alive"}
    candidates = [
        Candidate(one.shown.key, one.shown.state == "paused", one.record.device in online, one.time) for one in found
    ]
    has_replaced = bool((await connection.roster()).predecessors(home.node))
    wanted = [found[index] for index in choose_for_restore(candidates, has_replaced=has_replaced)]

    by_place, refused = dict[Path, FoundBackup](), dict[str, RefusedError]()
    for one in wanted:
        stored_path, target = one.shown.key, one.shown.target
        if refusal := refuse_place(one.shown, home.root):
            refused[stored_path] = refusal
        elif (first := by_place.setdefault(without_links(Path(target)), one)) is not one:
            refused[stored_path] = RefusedError(
                f"{target} is also the place of {first.shown.key}.", advise_naming_place(stored_path)
            )
    stored_paths = {one.shown.key for one in wanted}
    chosen = list(by_place.values())
    return FolderPlan(
        chosen,
        refused,
        others=[one for one in found if one.shown.key not in stored_paths],
        has_lost_computer=any(one.shown.state == "paused" or one.record.device not in online for one in chosen),
    )


async def find_file_outside_backups(connection: CommandContext, plan: FolderPlan) -> str:
    """Return the path of a stored file that is in no backup, such as an upload; an empty string if there is none."""
    folders = {*await find_backed_up(connection), *plan.refused, *(one.shown.key for one in plan.chosen + plan.others)}
    async for view in (await connection.contents()).scan():
        if folders.isdisjoint((view.path, *folders_of(view.path))):
            return view.path
    return ""
