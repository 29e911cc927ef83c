"""A drill tries a recovery without losing anything: what it samples, what it finds, and when the next one is due."""

from __future__ import annotations

import heapq
from collections.abc import Container, Iterable, Mapping, Sequence, Set
from enum import StrEnum
from itertools import islice
from typing import Annotated, Final

from blake3 import blake3
from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.pages import CHUNK_SIZE
from capsa.core.ids import ID_SIZE
from capsa.core.schedule import DAY
from capsa.core.text.quantities import count_of

SAMPLE_SIZE: Final = 200 * 10**6
SEED_SIZE: Final = 32
NAMED_MAX: Final = 1000
"""Missed files that a result names, and that the next drill tries again."""
_PARTS_MAX: Final = 20_000
_PART_SIZE_MAX: Final = 8 * 1024**2
_MONTH: Final = 30 * DAY
_WEEK: Final = 7 * DAY
_RETRY_S: Final = 3600
_TRIES_MIN: Final = 24
"""Before a week counts as over: the computer may have been off for most of it, or its clock may have jumped."""


class Outcome(StrEnum):
    """What became of a drill, or why it missed a file; the worst first."""

    LOST = "lost"
    """All other nodes answered, and none has it undamaged."""
    UNREACHABLE = "unreachable"
    """A node that is off may have it."""
    WAITING = "waiting"
    """It is only on this computer or its targets so far, and waits for its copies."""
    PASSED = "passed"
    NO_COPIES = "no_copies"
    """Its owner asked for no copies."""
    ALONE = "alone"
    """The network has no other node."""
    ABSENT = "absent"
    """The network has no other node, and no target is plugged in."""
    EMPTY = "empty"


class Miss(Struct, frozen=True):
    """What a recovery would miss: a file, maybe as only a `snapshot` shows it. Without a `key`, a list of files."""

    key: str
    reason: Outcome
    snapshot: str = ""
    target: str = ""
    """The name of the target that lacks it; empty if the other members do."""


class Drill(Struct, frozen=True):
    """What a drill found.

    Of `stored` versions of files, so many `files` came back, with `size` bytes, and the lists of so many `snapshots`.
    `missed` names up to 1,000 of the `missing` things, the worst first. `silent` names the nodes that did not answer.
    `kit` is `reachable`, `unreachable`, `outdated` (the network's secret has changed) or `unknown` (none was noted).
    """

    outcome: Outcome
    stored: int = 0
    files: int = 0
    size: int = 0
    snapshots: int = 0
    missing: int = 0
    missed: tuple[Miss, ...] = ()
    silent: tuple[str, ...] = ()
    words_checked: bool = False
    kit: str = "unknown"
    targets: tuple[str, ...] = ()
    """The names of the targets from which all that was tried came back."""
    absent_targets: tuple[str, ...] = ()
    """The names of those that could not be read, and were not tried."""
    lost_catalogs: tuple[str, ...] = ()
    """The names of the revoked computers whose files could not be tried, because their catalogs are lost."""
    partial_targets: tuple[str, ...] = ()
    """The names of the targets that have passed for this computer's files, but lack some of the owner's other files."""


def with_targets(members: Drill, tried: Mapping[str, Drill], absent: Sequence[str], partial: Container[str]) -> Drill:
    """Add the drills of targets, by their names, to that of the members, which has passed or found no other node.

    Damage on any target fails the drill. A target that is behind or absent does so only if nothing else has passed.
    `partial` has the names of the targets that are not meant to have the files of all of the owner's computers.
    """
    passed = [name for name, one in tried.items() if one.outcome is Outcome.PASSED]
    order = (Outcome.LOST, Outcome.PASSED, Outcome.UNREACHABLE, Outcome.WAITING, Outcome.EMPTY)
    drills = [members, *tried.values()]
    chosen = next((one for outcome in order for one in drills if one.outcome is outcome), Drill(Outcome.ABSENT))
    missed = sorted((miss for one in drills for miss in one.missed), key=lambda miss: miss.reason is not chosen.outcome)
    return replace(
        chosen,
        missing=sum(one.missing for one in drills),
        missed=tuple(missed[:NAMED_MAX]),
        targets=tuple(name for name in passed if name not in partial),
        partial_targets=tuple(name for name in passed if name in partial),
        absent_targets=tuple(absent),
    )


class Sample:
    """A random choice among versions that come one by one: at most `size` bytes, and memory only for those.

    Each is ranked by a hash, so one `seed` chooses nearly the same when some files have come and gone. A version
    larger than `size` takes part in parts. `suspects` are places in versions, by their root's id in hex: the chunk
    at each comes on top, or a drill could pass without those that do not fit.
    """

    def __init__(self, seed: bytes, size: int, suspects: Mapping[str, int]) -> None:
        self._seed = seed
        self._size = self._left = size
        self._suspects = dict(suspects)
        self._again: dict[tuple[VersionEntry, VersionEntry], list[range]] = {}
        self._part_size = min(_PART_SIZE_MAX, 1 << (size // 8).bit_length())  # a power of two, as chunks are
        self._chosen: list[tuple[int, int, range, VersionEntry, VersionEntry]] = []
        self._count = 0

    def add(self, version: VersionEntry, source: VersionEntry) -> None:
        """Offer a version; `source` is the entry of the catalog that keeps it: itself, or that of a snapshot."""
        whole = max(version.size, 1)
        if (place := self._suspects.pop(version.page_id.hex(), whole)) < whole:
            start = place - place % CHUNK_SIZE
            self._again[version, source] = [range(start, min(start + CHUNK_SIZE, whole))]
        step = whole if whole <= self._size else self._part_size
        for start in range(0, whole, step):
            part = range(start, min(start + step, whole))
            # The files of a pack are chosen together: each would cost the whole of it.
            rank = int.from_bytes(blake3(self._seed + _mark(version.root, start)).digest(8))
            self._count += 1
            heapq.heappush(self._chosen, (-rank, -self._count, part, version, source))
            self._left -= len(part)
            while self._left < 0 or len(self._chosen) > _PARTS_MAX:
                self._left += len(heapq.heappop(self._chosen)[2])

    def chosen(self) -> Iterable[tuple[VersionEntry, VersionEntry, list[range]]]:
        """Return the suspects, then the chosen versions as they came, each with its source and the bytes to fetch."""
        parts = {key: some.copy() for key, some in self._again.items()}
        for *_, part, version, source in sorted(self._chosen, key=lambda one: -one[1]):
            parts.setdefault((version, source), []).append(part)
        return [(version, source, some) for (version, source), some in parts.items()]


def mark_of(version: VersionEntry, *places: int) -> bytes:
    """Return 32 bytes that stand for some places in a version."""
    return _mark(version.page_id, *places)


def _mark(subject: bytes, *places: int) -> bytes:
    return blake3(subject + b"".join(place.to_bytes(8) for place in places)).digest()


def pack_proven(seed: bytes, proven: Set[bytes]) -> bytes:
    """Return the seed of a drill, then the ids of blocks and the marks (`mark_of`) that have come back in its tries."""
    return seed + b"".join(sorted(proven))


def unpack_proven(seed: bytes, data: bytes) -> set[bytes]:
    """Return what has come back; nothing if the data is that of another drill."""
    places = range(SEED_SIZE, len(data) - ID_SIZE + 1, ID_SIZE) if data[:SEED_SIZE] == seed else ()
    return {data[at : at + ID_SIZE] for at in places}


class DrillHistory(Struct, frozen=True):
    """What a home remembers of its drills; times in Unix seconds, 0 for never.

    `problem` says why a drill `failed`, until one has `passed`; `suspects` are as `Sample` takes them. The node's own
    drill `began` with a `seed`, and it has made so many `tries`, the last when it `tried`.
    """

    passed: float = 0.0
    failed: float = 0.0
    problem: Annotated[str, Meta(max_length=200)] = ""
    suspects: Annotated[Mapping[str, Annotated[int, Meta(ge=0)]], Meta(max_length=NAMED_MAX)] = {}
    began: float = 0.0
    seed: bytes = b""
    tries: int = 0
    tried: float = 0.0

    def is_due(self, now: float) -> bool:
        """Whether the node is to try now. A time to come is that of a wrong clock, and holds up nothing."""
        if 0 <= now - self.tried < (_RETRY_S if self.tries and not self.problem else DAY):
            return False
        return bool(self.problem) or not 0 <= now - self.passed < _MONTH

    def trying(self, now: float, seed: bytes) -> DrillHistory:
        """Return the history as a try of the node begins: it goes on with its drill, or begins one with this seed."""
        if self.tries and 0 <= now - self.began < (_WEEK if self.problem else _MONTH):
            return replace(self, tries=self.tries + 1, tried=now)
        return replace(self, began=now, seed=seed, tries=1, tried=now)

    def after(self, drill: Drill, lost: Mapping[str, int], now: float) -> DrillHistory:
        """Return the history after a drill; `lost` are its suspects.

        A lost catalog makes neither a pass nor a failure: the health status reports it until it is acknowledged.
        """
        if drill.outcome is Outcome.PASSED:
            return DrillHistory(passed=now)
        if drill.outcome in (Outcome.EMPTY, Outcome.NO_COPIES) or drill.lost_catalogs:
            return DrillHistory(passed=self.passed, tried=self.tried)
        if drill.outcome in (Outcome.ALONE, Outcome.ABSENT):
            return replace(self, tries=0)
        keys = [miss.key for miss in drill.missed if miss.reason is drill.outcome]
        files = count_of(len(keys), "file") + (" or more" if len(keys) == NAMED_MAX else "")
        what = "a catalog" if "" in keys else files
        if drill.outcome is Outcome.LOST:
            problem, suspects = (
                f"{what} could not be recovered",
                dict(islice({**self.suspects, **lost}.items(), NAMED_MAX)),
            )
            # What is newly lost may have come back in an earlier try, which then must not count.
            tries = self.tries if (problem, suspects) == (self.problem, self.suspects) else 0
            return replace(self, failed=now, problem=problem, suspects=suspects, tries=tries)
        if not self.problem and self.tries >= _TRIES_MIN and now - self.began >= _WEEK:
            return replace(self, failed=now, problem=f"{what} could not be fetched for a week")
        return self
