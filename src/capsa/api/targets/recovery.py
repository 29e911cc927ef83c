"""Recover from a target, with the recovery words alone."""

from __future__ import annotations

import os
from contextlib import aclosing
from dataclasses import dataclass
from typing import Final

import msgspec

from capsa.advice import Hint, advise, at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.create import SourceReport
from capsa.api.home.target_places import SystemPlaces
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.targets.addresses import advise_on_missing_folder, advise_on_refused_bucket, is_on_same_disk
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.tasks import note_shared_disk, run_task
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.control.targets import AddTarget, TargetAddress, Task
from capsa.core.health.parity import check_corrections
from capsa.core.keys import OwnerKeys
from capsa.core.members.cards import ContactCard, make_card
from capsa.core.signatures import decode_signed
from capsa.core.targets.layout import CONVERTED_VERSION, DESCRIPTOR, FOLDER, VERSION, Descriptor, is_target_id
from capsa.core.targets.skipped import describe_skipped
from capsa.core.targets.state import TargetState, state_key
from capsa.core.text.quantities import count_of, show_age, show_size
from capsa.core.text.times import rfc3339, show_moment
from capsa.errors import FormatError, IntegrityError, NotFoundError, RefusedError
from capsa.runtime import Lane
from capsa.stores.bucket.base import BucketRefusedError, UnreadableError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import Places, read_descriptor
from capsa.stores.targets.directory import AbsentError, OutOfReachError
from capsa.stores.targets.states import list_states

_TRY_ANOTHER: Final = advise("If you have another target, run `capsa recover --from PLACE` with that one, too.")
IF_DESCRIPTOR_IS_LOST: Final = (
    f"If {DESCRIPTOR} and its copy are lost, try again with the full location of the folder in {FOLDER} whose name "
    "has 16 letters and digits."
)
_REBUILT_NAME: Final = "recovered"
_REBUILT_BIN_DAYS: Final = 30


@dataclass(frozen=True, slots=True)
class TargetSource:
    """A recovery source that reads a target, such as a backup disk."""

    address: TargetAddress
    card: ContactCard
    """The network's identity and secret, read from the backup target.

    The members' addresses are read separately, from the target's state files (manifests).
    """
    progress: Progress = ignore_progress
    id: str = ""
    """The target's id, which its copies have too."""
    former_networks: frozenset[bytes] = frozenset()
    """The ids of the networks that the owner had left by the target's last update."""

    async def read_into(self, connection: CommandContext) -> SourceReport:
        line = next((one for one in await ask_targets(connection, look=True) if one.id == self.id), None)
        if line is not None and line.address.location != self.address.location:
            return await self._read_copy_into(connection, line.name)
        # Adding a known disk again would record a place at which it was merely found. A bucket may have a new key.
        if line is None or not self.address.kind.is_path:
            shares_disk = await is_on_same_disk(self.address, connection.home.root)
            request = AddTarget(self.address, state_key(connection.keys), shares_disk=shares_disk)
            line = (await connection.link.ask(request)).line
            line = await note_shared_disk(connection, line, connection.home.root)
        # A temporary node now makes many small queries of its local indexes. It reads the target in other threads.
        with connection.workers.running_inline(Lane.READ):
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

    async def _read_copy_into(self, connection: CommandContext, name: str) -> SourceReport:
        done = await run_task(connection, Task.RECOVER, self.id, address=self.address, progress=self.progress)
        notes: list[Hint] = [
            f"This is a copy of {name} as of {show_moment(done.as_of)}. capsa has only read it."
            + at_terminal("If {name} has moved here for good, run `capsa target add PLACE`.", name=name)
        ]
        if done.copied:
            notes.append(
                f"{show_size(done.copied)} that {name} lacked is now on this computer."
                + advise("Run `capsa target sync` to write it there.", web="Update the target to write it there.")
            )
        else:
            notes.append(
                f"It has nothing that {name} is known to lack."
                + at_terminal("To search for damage, run `capsa target sync --check`, and then recover again.")
            )
        return SourceReport([*notes, *describe_skipped(done, "the copy")], done.may_lack_newer)


async def find_target_source(
    address: TargetAddress, keys: OwnerKeys, progress: Progress = ignore_progress, *, last_name: str = ""
) -> TargetSource | None:
    """Return the target at an address, ready to recover from; None if there is none. It is only read.

    Raises `RefusedError` if it is somebody else's, and `NotFoundError` if no backup on it was ever finished.

    `last_name` is the last part of the location as it was typed. If that is the id of a target without a usable
    descriptor, this raises an `IntegrityError` whose advice contains a new descriptor.
    """
    async with aclosing(SystemPlaces()) as places:
        if (descriptor := await _read_own_descriptor(places, address, keys, last_name)) is None:
            return None
        state = await _read_newest_state(places, address, keys, descriptor.folder)
    return TargetSource(address, _card_of(state), progress, descriptor.id, frozenset(state.former_networks(keys.owner)))


async def _read_own_descriptor(
    places: Places, address: TargetAddress, keys: OwnerKeys, last_name: str
) -> Descriptor | None:
    """Read the descriptor of the owner's target, for a recovery; None if there is no target.

    `last_name` is the last component of the location as it was typed.
    """
    place = os.fsdecode(address.location)
    try:
        descriptor = await read_descriptor(places, address)
    except OutOfReachError:
        raise
    except AbsentError:
        hint = "Plug in its disk, and check the path." if address.kind.is_removable else "Check the path."
        raise NotFoundError(f"There is no folder {place}.", hint + advise_on_missing_folder(address)) from None
    except (FormatError, UnreadableError) as error:
        if not is_target_id(last_name):
            error.advice += IF_DESCRIPTOR_IS_LOST
            raise
        descriptor = None
    except BucketRefusedError as error:
        error.advice += advise_on_refused_bucket(address, error)
        raise
    if descriptor is None:
        # `parse_address` cuts the id off a path inside a target. If the id is still there, the path is not in one.
        if is_target_id(last_name) and not place.endswith(last_name):
            try:
                state = await _read_newest_state(places, address, keys, f"{FOLDER}/{last_name}")
            except IntegrityError as error:
                error.advice = "Check the recovery words, because wrong words have the same effect." + error.advice
                raise
            raise _offer_descriptor(last_name, keys, state)
        return None
    if descriptor.owner != keys.owner.hex():
        raise RefusedError(
            f"The target in {place} does not belong to the owner of these recovery words.",
            "Check the words. If you backed up to a folder inside that place, for example after you got new words, "
            "give that folder instead.",
        )
    return descriptor


def _offer_descriptor(target: str, keys: OwnerKeys, state: TargetState) -> IntegrityError:
    """Return the error for a backup target whose identifying file (descriptor) is damaged or missing.

    The advice contains a rebuilt descriptor. The owner saves it, because a recovery never writes to a failing disk.
    """
    version = CONVERTED_VERSION if state.former_networks(keys.owner) else VERSION
    descriptor = Descriptor(version, target, _REBUILT_NAME, keys.owner.hex(), state.network.hex(), _REBUILT_BIN_DAYS)
    text = msgspec.json.format(descriptor.encode(), indent=-1).decode()
    return IntegrityError(
        f"This target has a backup of yours, but its file {DESCRIPTOR} is damaged or missing.",
        f"If the disk may be failing, copy {FOLDER} to another disk, and continue there. Save the following text as "
        f"that file, in one line, and recover again. The target then keeps removed files for {_REBUILT_BIN_DAYS} days. "
        f"{text}",
    )


def _card_of(state: TargetState) -> ContactCard:
    return make_card(decode_signed(state.founding), state.secrets[0], ())


async def _read_newest_state(places: Places, address: TargetAddress, keys: OwnerKeys, folder: str) -> TargetState:
    """Return a target's newest state. Whatever the clocks said, a state from a former network is an older one."""
    requests = Requests(places.open(address, folder), SystemClock(), SystemEntropy())
    listing = await list_states(requests, state_key(keys), salvaging=True)
    if not listing.authentic and not listing.doubtful:
        raise NotFoundError(
            "This target has no backup: none was ever finished, or its folder 'states' was emptied.",
            "Recover from another target, or from a member.",
        )
    if listing.newest:
        former = set[bytes]().union(*(state.former_networks(keys.owner) for _, state in listing.newest))
        return max(listing.newest, key=lambda one: (one.state.network not in former, one.name.time)).state
    raise IntegrityError(
        "All states on this target are damaged or unreadable.", "Recover from another target, or from a member."
    )
