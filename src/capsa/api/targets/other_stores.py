"""Recover from the store of a node that is gone: its data directory, or its prefix in a bucket. This needs a card."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from capsa.advice import at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.create import SourceReport
from capsa.api.home.folder import DataDirectory
from capsa.api.home.target_places import SystemPlaces
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.targets.tasks import run_task
from capsa.client.needs.walk import NeededData
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.bucket.objects import OBJECTS
from capsa.core.control.claims import LocateBlocks
from capsa.core.control.targets import TargetAddress, Task
from capsa.core.ids import BlockId
from capsa.core.members.cards import ContactCard
from capsa.core.messages import LIST_MAX
from capsa.core.targets.skipped import describe_skipped
from capsa.core.text.quantities import count_of, show_age
from capsa.core.text.times import show_moment
from capsa.errors import CapsaError, HomeInUseError, NotFoundError, RefusedError, UsageError
from capsa.platform.status import path_exists
from capsa.runtime import loop_time
from capsa.stores.bucket.base import FOLDER
from capsa.stores.bucket.network_state import list_network_states
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.directory import in_own_thread

_COUNT_SECONDS: Final = 20.0
_NEEDS_CARD: Final = at_terminal("Give your recovery kit with --kit, or any member's contact card as CARD.")
_STOP_NODE: Final = "Stop that node, and try again."
_ASK_OR_STOP_NODE: Final = at_terminal("Recover without --from, so that this node answers; or stop it first.")


@dataclass(frozen=True, slots=True)
class OtherStore:
    """A recovery source that reads a former node's data directory or bucket, with the network's contact card."""

    address: TargetAddress
    card: ContactCard
    progress: Progress = ignore_progress

    async def read_into(self, connection: CommandContext) -> SourceReport:
        place = os.fsdecode(self.address.location)
        if os.path.realpath(connection.home.root) == place:  # noqa: ASYNC240
            raise UsageError(
                "A data directory cannot be recovered into itself.", at_terminal("Choose a new folder with --home.")
            )
        done = await run_task(connection, Task.RECOVER, address=self.address, progress=self.progress)
        age = show_age(max(0.0, connection.clock.now() - done.as_of))
        notes = [f"Your newest catalog in {place} is from {show_moment(done.as_of)}, {age} ago."]
        missing, failure = await _count_missing_roots(connection)
        if lacking := max(done.lacking, missing):
            notes.append(
                f"At least {count_of(lacking, 'block')} of your files could not be found there; 'capsa verify' "
                "names the files. To add the rest, repeat the command with another store, or when members are online."
            )
        elif failure:
            notes.append(f"capsa could not check whether all your files are there. {failure} Run 'capsa verify'.")
        return SourceReport([*notes, *describe_skipped(done, place)])


async def _count_missing_roots(connection: CommandContext) -> tuple[int, str]:
    """Estimate the missing data by counting the needed files and tree pages whose first block is not stored locally.

    A holder's store has no claims for most of this data. The result is only a lower bound, so once anything is missing,
    the count does not wait long for offline members.

    Returns the count, and the message of the error that ended the count early, if there was one.
    """
    missing, batch, give_up = 0, set[BlockId](), loop_time() + _COUNT_SECONDS

    async def count() -> None:
        nonlocal missing
        missing += len(batch) - len((await connection.link.ask(LocateBlocks(tuple(batch)))).here)
        batch.clear()

    failure = ""
    try:
        async for need in (await NeededData.open(connection.link, await connection.contents())).everything():
            batch.add(need.block)
            if len(batch) == LIST_MAX:
                await count()
            if missing and loop_time() > give_up:
                break
    except CapsaError as error:
        failure = error.message
    await count()
    return missing, failure


async def find_other_store(
    address: TargetAddress, card: ContactCard | None, progress: Progress = ignore_progress
) -> OtherStore | None:
    """Return a former node's data directory or bucket as a source for recovery; None if the address has neither.

    Raises if the store cannot be used with the given contact card of the network, or if no card is given.
    """
    place, kind = os.fsdecode(address.location), address.kind
    if not await (in_own_thread(lambda: _has_home(Path(place), card)) if kind.is_path else _has_bucket_store(address)):
        return None
    if card is None:
        raise UsageError(f"{place} is the store of a node, not a target, so the words are not enough.", _NEEDS_CARD)
    return OtherStore(address, card, progress)


async def _has_bucket_store(address: TargetAddress) -> bool:
    requests = Requests(SystemPlaces().open(address), SystemClock(), SystemEntropy())
    if await list_network_states(requests):
        return True
    if await requests.page(OBJECTS):
        raise NotFoundError(
            "This prefix has a node's blocks, but no list of members, which capsa 0.3.0 and older did not store there.",
            at_terminal("Recover without --from while another member is online, or from that member's data directory."),
        )
    return False


def _has_home(root: Path, card: ContactCard | None) -> bool:
    if not DataDirectory.exists(root):
        return False
    home = DataDirectory.open(root)
    if card is not None and card.network != home.network and not home.has_changed_networks:
        raise RefusedError(f"The card and {root} belong to different networks.", "Use the kit of that network.")
    if home.is_held():
        has_moved = home.has_changed_networks if card is None else card.network != home.network
        raise HomeInUseError(f"A node is running in {root}.", _STOP_NODE if has_moved else _ASK_OR_STOP_NODE)
    if path_exists(root / FOLDER):
        raise RefusedError(
            f"The node of {root} keeps its blocks in a bucket.",
            at_terminal("Give --from the store that its capsa.toml names."),
        )
    return True
