"""The model of an owner's files: which versions must exist, which may exist, and which must not.

The effect of a command that fails or is killed is undetermined. A removal covers the versions that its device knows,
and it is undetermined whether these include another device's versions.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final

from capsa.testing.swarm.violations import Invariant, violated

_SHOWN: Final = 16


class PutStatus(Enum):
    """Whether the model expects a stored version to exist."""

    STORED = "stored"
    """Acknowledged, and not removed since: it must be there."""
    OPEN = "open"
    """The version may or may not exist, for example because its command was killed."""
    REMOVED = "removed"
    """Its removal was acknowledged: it must not come back."""


@dataclass(slots=True)
class Put:
    """The model's record of one attempt to store a file. Times are in simulated seconds."""

    device: str
    content: bytes
    begun: float
    retained_until: float = 0.0
    ended: float = float("inf")
    status: PutStatus = PutStatus.OPEN
    earlier_removals: int = 0
    """The number of the path's removals that had ended when this put began."""


@dataclass(slots=True)
class Removal:
    """The model's record of one attempt to remove a path."""

    device: str
    before: list[Put]
    """The acknowledged puts of the same device, which a successful removal certainly covers."""
    ended: bool = False


class Ledger:
    """A model of one owner's files, built from the results of commands, against which reads are checked."""

    def __init__(self) -> None:
        self._puts: dict[str, list[Put]] = defaultdict(list)
        self._removals: dict[str, list[Removal]] = defaultdict(list)

    @property
    def paths(self) -> list[str]:
        """All paths that were ever stored, sorted."""
        return sorted(self._puts)

    def begin_put(self, device: str, path: str, content: bytes, now: float, retained_until: float = 0.0) -> Put:
        """Record that a command starts to store a file."""
        put = Put(device, content, now, retained_until)
        put.earlier_removals = sum(removal.ended for removal in self._removals[path])
        self._puts[path].append(put)
        return put

    def acknowledge(self, path: str, put: Put, now: float, *, unchanged: bool) -> None:
        """Note that a put succeeded; `unchanged` if these very bytes were stored before."""
        put.ended = now
        removals = self._removals[path]
        # A put that finds the file unchanged adds no version, so a removal that runs at the same time may come second.
        if unchanged and len(removals) > put.earlier_removals:
            return
        # A device may find a file unchanged because it has not yet heard that another device removed that version.
        if all(removal.ended and not (unchanged and removal.device != put.device) for removal in removals):
            put.status = PutStatus.STORED

    def begin_removal(self, device: str, path: str, contents: Container[bytes] | None = None) -> Removal:
        """Record that a command starts to remove a path's versions: all, or only those with the given contents."""
        puts = [put for put in self._puts[path] if contents is None or put.content in contents]
        known = [put for put in puts if put.status is PutStatus.STORED and put.device == device]
        for put in puts:
            if put.status is PutStatus.STORED:
                put.status = PutStatus.OPEN
        removal = Removal(device, known)
        self._removals[path].append(removal)
        return removal

    def acknowledge_removal(self, removal: Removal, now: float) -> None:
        """Note that a removal succeeded; `ViolationError` if a version is still retained."""
        removal.ended = True
        for put in removal.before:
            if put.retained_until > now:
                violated(Invariant.NOTHING_DROPPED, f"{_show(put.content)} was removed, and retained for longer")
            put.status = PutStatus.REMOVED

    def puts(self, path: str) -> Sequence[Put]:
        """Return the puts of a path, in the order in which they began."""
        return self._puts.get(path, ())

    def check(self, path: str, found: Iterable[bytes], where: str) -> None:
        """Raise a `ViolationError` if the versions that a synchronised device finds at a path contradict the model."""
        puts, versions = self._puts[path], list(found)
        possible = {put.content for put in puts if put.status is not PutStatus.REMOVED}
        for content in versions:
            if content not in {put.content for put in puts}:
                violated(Invariant.RIGHT_BYTES, f"{path} at {where} is {_show(content)}, which nobody put there")
            if content not in possible:
                violated(Invariant.READS_BACK, f"{path} at {where} was removed, and came back")
        for put in puts:
            if put.status is PutStatus.STORED and put.content not in versions:
                violated(Invariant.READS_BACK, f"{path} at {where} has lost {_show(put.content)} of {put.begun:.3f} s")

    def check_read(self, path: str, content: bytes | None, begun: float, device: str) -> None:
        """Raise a `ViolationError` if a read returned wrong or stale data. `content` is None if it found no file."""
        puts = self._puts[path]
        if content is not None and content not in {put.content for put in puts}:
            violated(Invariant.RIGHT_BYTES, f"{path} at {device} is {_show(content)}, which nobody put there")
        sure = [put for put in puts if put.status is PutStatus.STORED and put.device == device and put.ended < begun]
        if not sure:
            return
        if content is None:
            violated(Invariant.READS_BACK, f"{path} at {device} is not found, though it was stored there")
        newest = max(sure, key=lambda put: put.begun)
        if all(put.ended < newest.begun for put in puts if put.content == content):
            violated(Invariant.READS_BACK, f"{path} at {device} is older than what was stored at {newest.begun:.3f} s")


def _show(content: bytes) -> str:
    return f"{len(content)} bytes ({content[:_SHOWN].hex()}…)"
