"""List, read and authenticate a target's states: the encrypted files that each record one update of the target.

Anybody who has had the disk can create a file with the name of a state. Only a state that decrypts under its name
shows that the owner wrote it, so this module hands out no name as a state before it has authenticated that state.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Container, Sequence
from contextlib import suppress
from itertools import count, pairwise
from typing import Final, NamedTuple

from msgspec import Struct

from capsa.core.catalog.heads import Head
from capsa.core.ids import NetworkId
from capsa.core.targets.deletion import SPARE_STATES, binning_time, outdated_states
from capsa.core.targets.layout import README_NAME, STATES, StateName, next_state_name, parity_path, parse_state_names
from capsa.core.targets.state import STATE_SIZE_MAX, TargetState, open_state
from capsa.errors import IntegrityError
from capsa.stores.bucket.base import BucketError, BucketRefusedError, SilenceError, UnreadableError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.contents import list_folder
from capsa.stores.targets.directory import AbsentError, DriveError

_STATES_MAX: Final = 1_000_000
_ATTEMPTS_MAX: Final = 3
"""How often the choice of a target's old state files to delete is redone because a file failed authentication.

After that, all state files are authenticated at once.
"""
_FIRST_READ_SIZE: Final = 1024 * 1024
_CACHED_PREFIXES_MAX: Final = 16


class AuthenticState(NamedTuple):
    """A target's state that has decrypted under its file name, which proves that the owner wrote it."""

    name: StateName
    state: TargetState


class States:
    """The state files that record one computer's updates of a target, which are read and authenticated on demand.

    A file that the target refuses or keeps failing to deliver, while it delivers others, is treated like one with a bad
    sector. Any other failed request raises `BucketError`, because it says nothing about a state. If `salvaging` is set,
    a file whose requests time out is skipped, too.
    """

    def __init__(
        self, requests: Requests, key: bytes, prefix: str, names: Sequence[StateName], *, salvaging: bool = False
    ) -> None:
        self._salvaging = salvaging
        self._requests = requests
        self._key = key
        self._names = names
        self._authentic = set[StateName]()
        self._rejected = set[StateName]()
        self._unreadable = set[StateName]()
        """The state files that were rejected because they could not be read. They may be intact, and readable later."""
        self.corrected = set[StateName]()
        """The target's damaged state files (update records) that were read from their spare copies instead."""
        self.prefix = prefix
        self.newest: AuthenticState | None = None
        """The last authentic state file, which records the computer's last update of the target; None if none
        exists.
        """

    @property
    def rejected(self) -> list[StateName]:
        """Return the state files that have failed authentication so far: they are damaged or not the owner's."""
        return sorted(self._rejected)

    @property
    def rejected_newer(self) -> list[StateName]:
        """Return the state files that failed authentication, and are newer than the last valid one.

        Each may be the damaged record of a later update of the target.
        """
        return [name for name in self.rejected if self.newest is None or name > self.newest.name]

    @property
    def has_unreadable_newer(self) -> bool:
        """Whether the target may have a later update than the newest known one, in a state file that was unreadable."""
        return not self._unreadable.isdisjoint(self.rejected_newer)

    async def find_newest(self, cached: AuthenticState | None = None) -> None:
        """Find the last authentic record of this computer's updates of the target, and store it in `newest`.

        `cached` is a record that need not be read again. `list_states` has already called this for the objects that it
        returns.
        """
        for name in reversed(self._names):
            if cached and name == cached.name:
                self.newest = cached
                return
            if state := await self._read(name):
                self.newest = AuthenticState(name, state)
                return

    async def oldest_first(self) -> AsyncIterator[AuthenticState]:
        """Read all state files of one computer, each of which records a target update, and yield the authentic ones."""
        for name in self._names:
            if state := await self._read(name):
                yield AuthenticState(name, state)

    async def last_complete(self) -> AuthenticState | None:
        """Return the authentic record of the last update in which the target got all blocks, or None."""
        for name in reversed(self._names):
            if (state := await self._read(name)) and not state.incomplete:
                return AuthenticState(name, state)
        return None

    async def binning_time(self, now: float) -> float:
        """Return the Unix time from which blocks that now enter the target's bin (trash) count towards their expiry.

        This is `now`, unless an authentic update of the target is dated later.
        """
        for name in sorted((one for one in self._names if one.time > now), key=lambda one: -one.time):
            if await self._is_authentic(name):
                return binning_time(now, [name])
        return now

    def next_name(self, now: int, recorded: StateName | None) -> StateName:
        """Return the name for the state file that will record the next update of the target.

        `recorded` is the name of the last state file according to this computer's local records.
        """
        known = [name for name in (recorded, self.newest and self.newest.name) if name and name.prefix == self.prefix]
        return next_state_name(self.prefix, max(known, default=None), {name.number for name in self._names}, now)

    async def outdated(self, *, now: float, ripe: float) -> list[StateName]:
        """Return the old state files (update records) that can be deleted from the target, the oldest first.

        `ripe` is the Unix time up to which the bin has expired. The file of the last complete update is never returned.

        All files on which the result depends are authenticated: those to delete, their successors, and the newest few.
        A damaged file is deleted once an authentic file that follows it is dated `ripe` or earlier.
        """
        complete = await self.last_complete()
        for attempt in count():
            names = [name for name in self._names if name not in self._rejected]
            outdated = set(outdated_states(names, now=now, ripe=ripe))
            successors = {after for name, after in pairwise(names) if name in outdated}
            decisive = sorted({*outdated, *successors, *names[-SPARE_STATES:]}) if outdated else []
            if all([await self._is_authentic(name) for name in decisive]):
                break
            # All states are now checked at once, because each stray file would otherwise cost another pass.
            if attempt == _ATTEMPTS_MAX:
                for name in names:
                    await self._is_authentic(name)
        if ripe_states := [name for name in self._authentic if name.time <= ripe]:
            last_ripe = max(ripe_states)
            outdated.update(name for name in self._rejected - self._unreadable if name < last_ripe)
        return sorted(outdated - {complete.name} if complete else outdated)

    def up_to_newest(self) -> list[StateName]:
        """Return the state files (update records) to delete when a computer's backup is removed from a target.

        They are all files up to the newest authentic one, oldest first. Only the last is known to be authentic.
        """
        return [name for name in self._names if self.newest and name <= self.newest.name]

    async def _is_authentic(self, name: StateName) -> bool:
        return name in self._authentic or await self._read(name) is not None

    async def _read(self, name: StateName) -> TargetState | None:
        """Read the record of one update of the target; None if it is not authentic, or was deleted since the
        listing.
        """
        if self.newest and name == self.newest.name:
            return self.newest.state
        if name in self._rejected:
            return None
        found = await self._fetch(name)
        return found[0] if found else None

    async def read_sealed(self, name: StateName) -> bytes | None:
        """Return the intact encrypted bytes of a target's state file, from the file or its spare copy; else None."""
        found = await self._fetch(name)
        return found[1] if found else None

    async def _fetch(self, name: StateName) -> tuple[TargetState, bytes] | None:
        """Download and authenticate a state file (update record); return it parsed and as stored, or None on failure.

        The spare copy is only used if the file itself exists and is damaged.
        """
        sealed = None
        self.corrected.discard(name)
        try:
            if (sealed := await self._download(str(name))) is None:
                self._names = [one for one in self._names if one != name]
                return None
            return self._authenticate(name, sealed)
        except IntegrityError:
            is_damaged = True
        except BucketError as error:
            if not await self._concerns_one_file(error, str(name)):
                raise
            is_damaged = isinstance(error, UnreadableError)
        if is_damaged and (spare := await self._read_spare(name, sealed)):
            with suppress(IntegrityError):
                found = self._authenticate(name, spare)
                self.corrected.add(name)
                return found
        if sealed is None:
            self._unreadable.add(name)
        self._rejected.add(name)
        return None

    async def _read_spare(self, name: StateName, damaged: bytes | None) -> bytes | None:
        """Return the bytes of the duplicate that a target keeps of a damaged state file; None if none is usable.

        `damaged` is the file's content, or None if it is unreadable.

        A writer without parity may have used the name again, and left the duplicate of a deleted file. So a duplicate
        must have the size of the file, or begin with what is left of a truncated file.
        """
        requests, path = self._requests, str(name)
        try:
            # The listing is consulted first, because reading a missing file would wait for it to appear.
            if requests.may_lag and not await requests.find_listed(parity_path(path)):
                return None
            if (spare := await self._download(parity_path(path))) is None:
                return None
            if damaged is not None:
                return spare if len(damaged) == len(spare) or spare.startswith(damaged) else None
            listed = await requests.find_listed(path)
        except BucketError as error:
            if not await self._concerns_one_file(error, parity_path(path)):
                raise
            return None
        # The size 0 is accepted, because a file with an unreadable inode is listed as empty.
        return spare if listed and listed.size in (0, len(spare)) else None

    async def _download(self, path: str) -> bytes | None:
        found = await self._requests.get(path, 0, _FIRST_READ_SIZE)
        if found and _FIRST_READ_SIZE < found[1].size <= STATE_SIZE_MAX:
            found = await self._requests.get(path, 0, found[1].size)
        return found[0] if found else None

    def _authenticate(self, name: StateName, sealed: bytes) -> tuple[TargetState, bytes]:
        state = open_state(sealed, self._key, name)
        self._authentic.add(name)
        return state, sealed

    async def _concerns_one_file(self, error: BucketError, path: str) -> bool:
        """Whether a read error affects only one state file, which can be skipped, rather than the whole target.

        Raises `BucketError` if a test read of another file fails, too.
        """
        if isinstance(error, UnreadableError):
            return True
        if isinstance(error, AbsentError | DriveError) or (isinstance(error, SilenceError) and not self._salvaging):
            return False
        with suppress(UnreadableError):
            await self._requests.get(README_NAME, 0, 1)
        if self._salvaging or isinstance(error, BucketRefusedError):
            return True
        # An outage may have ended just before the test read, so the file must fail once more, and in the same way.
        try:
            await self._download(path)
        except BucketError as again:
            return type(again) is type(error)
        return False


class StateCache:
    """Caches the authenticated state file that records each computer's last update of one target, to save reads."""

    def __init__(self) -> None:
        self._newest: dict[str, AuthenticState] = {}

    def find(self, prefix: str) -> AuthenticState | None:
        return self._newest.get(prefix)

    def note(self, states: States) -> None:
        """Cache the record of a computer's last valid update of the target (its newest state file).

        The earlier entry is always dropped, so that a file which has turned out to be damaged is not used again.
        """
        self._newest.pop(states.prefix, None)
        if states.newest and len(self._newest) < _CACHED_PREFIXES_MAX:
            self._newest[states.prefix] = states.newest

    def clear(self) -> None:
        self._newest.clear()


class StateListing(Struct, frozen=True):
    """The state files of a target, grouped by the prefix (folder) of the computer that wrote them."""

    authentic: dict[str, States]
    """The state files (update records) of each computer that has at least one authentic file, by its id prefix.

    Their `newest` is never None.
    """
    doubtful: dict[str, States]
    """The state files (update records) of each computer whose files all failed authentication, by its id prefix.

    The owner may never have written under these prefixes.
    """

    @property
    def newest(self) -> list[AuthenticState]:
        """Return the newest authentic state file of each computer, which records its last update of the target."""
        return [states.newest for states in self.authentic.values() if states.newest]

    def heads_in(self, network: NetworkId) -> list[Head]:
        """Return the catalog heads of the newest states, except of those that were written in another network."""
        return [head for _, state in self.newest if state.network == network for head in state.parse_heads()]

    @property
    def rejected_newer(self) -> list[StateName]:
        """Return the damaged or forged state files that are newer than their computer's last valid target update."""
        return [name for states in (self.authentic | self.doubtful).values() for name in states.rejected_newer]


async def list_states(
    requests: Requests,
    key: bytes,
    among: Container[str] | None = None,
    *,
    salvaging: bool = False,
    cache: StateCache | None = None,
    use_cache: bool = False,
    known: Collection[str] = (),
) -> StateListing:
    """List the state files that record a target's updates, by computer, and authenticate each computer's newest one.

    `among` restricts the result to the computers with these id prefixes. The newest files are stored in `cache`. If
    `use_cache` is set, a cached file is not read again while its name is listed, so new damage to it goes unnoticed. If
    `salvaging` is set, files whose requests time out are skipped.

    `known` contains the names of state files that existed before. If one of them is not listed, a read decides whether
    it is gone, because a listing can be delayed or incomplete.
    """
    listing, listed = StateListing({}, {}), await _list_names(requests)
    unlisted = set(known).difference(listed)
    for prefix, names in parse_state_names([*listed, *unlisted]).items():
        if among is None or prefix in among:
            states = States(requests, key, prefix, names, salvaging=salvaging)
            await states.find_newest(cache.find(prefix) if cache and use_cache and not unlisted else None)
            if cache:
                cache.note(states)
            if states.newest or states.rejected:
                (listing.authentic if states.newest else listing.doubtful)[prefix] = states
    return listing


async def list_unauthenticated_prefixes(requests: Requests) -> list[str]:
    """Return the computers' prefixes that appear in the names of state files.

    Without the key, they cannot be verified.
    """
    return list(parse_state_names(await _list_names(requests)))


async def _list_names(requests: Requests) -> list[str]:
    names = list[str]()
    async for name in list_folder(requests, STATES):
        names.append(name)
        if len(names) > _STATES_MAX:
            raise BucketRefusedError(
                f"The target has too many files in {STATES}/.", "Delete those that capsa did not write."
            )
    return names
