"""Recover from a target, with the recovery words alone."""

from __future__ import annotations

import os
from contextlib import aclosing
from dataclasses import dataclass
from typing import Final

from capsa.advice import Hint, advise
from capsa.api.home.connection import HomeConnection
from capsa.api.home.create import SourceReport
from capsa.api.home.target_places import SystemPlaces
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.targets.addresses import is_on_same_disk
from capsa.api.targets.listing import ask_targets, check_node_knows
from capsa.api.targets.tasks import run_task
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.targets import AddTarget, TargetAdded, TargetAddress, Task
from capsa.core.health.parity import check_corrections
from capsa.core.keys import OwnerKeys
from capsa.core.members.cards import ContactCard, make_card
from capsa.core.signatures import decode_signed
from capsa.core.targets.skipped import describe_skipped
from capsa.core.targets.state import state_key
from capsa.core.text.quantities import count_of, show_age
from capsa.core.text.times import rfc3339, show_moment
from capsa.errors import IntegrityError, NotFoundError, RefusedError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import Places, read_descriptor
from capsa.stores.targets.directory import AbsentError, OutOfReachError
from capsa.stores.targets.states import list_states

_TRY_ANOTHER: Final = advise("If you have another target, run `capsa recover --from PLACE` with that one, too.")


@dataclass(frozen=True, slots=True)
class TargetSource:
    """A `RecoverySource`. Its `card` has the network and its secret, and no addresses: the states have these."""

    address: TargetAddress
    card: ContactCard
    progress: Progress = ignore_progress

    async def read_into(self, connection: HomeConnection) -> SourceReport:
        await check_node_knows(connection, self.address.kind)
        shares_disk = await is_on_same_disk(self.address, connection.home.root)
        request = AddTarget(self.address, state_key(connection.keys), shares_disk=shares_disk)
        line = (await connection.link.ask(request, TargetAdded)).line
        done = await run_task(connection, Task.RECOVER, line.id, progress=self.progress)
        age = show_age(max(0.0, connection.clock.now() - done.as_of))
        notes: list[Hint]
        if done.may_lack_newer:
            notes = [
                f"The last update of {line.name} that can be read is from {show_moment(done.as_of)}, {age} ago."
                " It may have a later update that cannot be read." + _TRY_ANOTHER
            ]
        else:
            notes = [f"{line.name} was last updated on {show_moment(done.as_of)}, {age} ago; it has nothing newer."]
        notes += describe_skipped(done, line.name)
        for finding in check_corrections(one for one in await ask_targets(connection) if one.id == line.id):
            notes.append(f"{finding.message} Restore your files soon, and then replace the disk.")
        if done.lacking:
            notes.append(f"It lacks {count_of(done.lacking, 'block')}." + _TRY_ANOTHER)
        if done.lacking and done.complete_as_of:
            when = rfc3339(done.complete_as_of + 1)
            notes.append(
                f"Its last complete update was on {show_moment(done.complete_as_of)}."
                + advise(
                    "To get the files of that time, run `capsa bin restore --at={when}`, then "
                    "`capsa restore FOLDER --at={when} -o DIR`.",
                    when=when,
                )
            )
        return SourceReport(notes, done.may_lack_newer)


async def find_target_source(
    address: TargetAddress, keys: OwnerKeys, progress: Progress = ignore_progress
) -> TargetSource | None:
    """Return the target at an address, ready to recover from; None if there is none. It is only read.

    Raises `RefusedError` if it is somebody else's, and `NotFoundError` if no backup on it was ever finished.
    """
    async with aclosing(SystemPlaces()) as places:
        card = await _read_card(places, address, keys)
    return None if card is None else TargetSource(address, card, progress)


async def _read_card(places: Places, address: TargetAddress, keys: OwnerKeys) -> ContactCard | None:
    """Return a card for the network that the newest state of a target names; None if there is no target."""
    place = os.fsdecode(address.location)
    try:
        descriptor = await read_descriptor(places, address)
    except OutOfReachError:
        raise
    except AbsentError:
        hint = "Plug in its disk, and check the path." if address.kind.is_removable else "Check the path."
        raise NotFoundError(f"There is no folder {place}.", hint) from None
    if descriptor is None:
        return None
    if descriptor.owner != keys.owner.hex():
        raise RefusedError(
            f"The target in {place} does not belong to the owner of these recovery words.",
            "Check the words. If you backed up to a folder inside that place, for example after you got new words, "
            "give that folder instead.",
        )
    requests = Requests(places.open(address, descriptor.folder), SystemClock(), SystemEntropy())
    listing = await list_states(requests, state_key(keys), salvaging=True)
    if not listing.authentic and not listing.doubtful:
        raise NotFoundError(
            "This target has no backup: none was ever finished, or its folder 'states' was emptied.",
            "Recover from another target, or from a member.",
        )
    if listing.newest:
        state = max(listing.newest, key=lambda one: one.name.time).state
        return make_card(decode_signed(state.founding), state.secrets[0], ())
    raise IntegrityError(
        "All states on this target are damaged or unreadable.", "Recover from another target, or from a member."
    )
