"""The pure logic of a drill (test restore): which data it samples, its result, and when the next drill is due."""

from __future__ import annotations

import heapq
from collections.abc import Container, Iterable, Mapping, Sequence, Set
from enum import StrEnum
from itertools import islice
from typing import Annotated, Final

from blake3 import blake3
from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.backup.settings import DAY
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.pages import CHUNK_SIZE
from capsa.core.ids import ID_SIZE
from capsa.core.text.quantities import count_of

SAMPLE_SIZE: Final = 200 * 10**6
SEED_SIZE: Final = 32
NAMED_MAX: Final = 1000
"""The maximum number of unrecoverable files that a drill's result lists, and that the next drill tries again."""
_PARTS_MAX: Final = 20_000
_PART_SIZE_MAX: Final = 8 * 1024**2
_MONTH: Final = 30 * DAY
_WEEK: Final = 7 * DAY
_RETRY_S: Final = 3600
_TRIES_MIN: Final = 24
"""The minimum number of attempts before a drill fails because data has been unreachable for a week.

Time alone is not enough: the computer may have been off for most of the week, or its clock may have jumped.
"""


class Outcome(StrEnum):
    """The result of a test restore, or the reason why it could not restore a file. The worst comes first."""

    LOST = "lost"
    """All other nodes answered, and none has an undamaged copy of the data."""
    UNREACHABLE = "unreachable"
    """The data could not be fetched, but an offline node may have it."""
    WAITING = "waiting"
    """The data is only on this computer or its targets so far, and is waiting for its remote copies."""
    PASSED = "passed"
    NO_COPIES = "no_copies"
    """The owner asked for no remote copies of the data."""
    ALONE = "alone"
    """The network has no other node."""
    ABSENT = "absent"
    """The network has no other node, and no target is plugged in."""
    EMPTY = "empty"


class Miss(Struct, frozen=True):
    """A file or catalog that a test restore could not recover."""

    key: str
    """The file's stored path; empty if a catalog or a snapshot's listing could not be recovered."""
    reason: Outcome
    snapshot: str = ""
    """The id of the snapshot, if the file was found only in a snapshot."""
    target: str = ""
    """The name of the target that lacks the data; empty if the other members lack it."""


class Drill(Struct, frozen=True):
    """The result of a drill (test restore)."""

    outcome: Outcome
    stored: int = 0
    """The number of stored file versions from which the sample was drawn."""
    files: int = 0
    """The number of sampled files that were recovered."""
    size: int = 0
    """The number of bytes that were recovered."""
    snapshots: int = 0
    """The number of snapshots whose listings were recovered."""
    missing: int = 0
    """The number of files and catalogs that could not be recovered."""
    missed: tuple[Miss, ...] = ()
    """Up to 1,000 of the files and catalogs that could not be recovered, worst first."""
    silent: tuple[str, ...] = ()
    """The names of the nodes that did not answer."""
    words_checked: bool = False
    kit: str = "unknown"
    """Whether the recovery kit still leads to the network.

    The value is `reachable`, `unreachable`, `outdated` (the network's secret has changed) or `unknown` (no kit is on
    record).
    """
    targets: tuple[str, ...] = ()
    """The names of the targets from which all sampled data was recovered."""
    absent_targets: tuple[str, ...] = ()
    """The names of the targets that could not be read, and so were not tested."""
    lost_catalogs: tuple[str, ...] = ()
    """The names of the revoked computers whose files could not be tried, because their catalogs are lost."""
    partial_targets: tuple[str, ...] = ()
    """The names of the targets that have passed for this computer's files, but lack some of the owner's other files."""


def with_targets(members: Drill, tried: Mapping[str, Drill], absent: Sequence[str], partial: Container[str]) -> Drill:
    """Combine the result of a test restore from the members with the results from each target.

    The members' drill must have passed, or have found no other node.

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
    """A random sample of a stream of file versions for a test restore, limited to `size` bytes.

    Only the sample is kept in memory. Versions are ranked by a hash, so the same `seed` selects nearly the same sample
    after some files were added or removed. A version larger than the limit is sampled in parts.

    `suspects` has the offsets that failed in an earlier drill, by the hexadecimal id of the version's root page. Their
    chunks are added beyond the limit, because a drill could otherwise pass by leaving them out.
    """

    def __init__(self, seed: bytes, size: int, suspects: Mapping[str, int]) -> None:
        self._seed = seed
        self._size = self._left = size
        self._suspects = dict(suspects)
        self._again: dict[tuple[VersionEntry, VersionEntry], list[range]] = {}
        # The size is a power of two, so that the sampled ranges align with chunks.
        self._part_size = min(_PART_SIZE_MAX, 1 << (size // 8).bit_length())
        self._chosen: list[tuple[int, int, range, VersionEntry, VersionEntry]] = []
        self._count = 0

    def add(self, version: VersionEntry, source: VersionEntry) -> None:
        """Consider a version for the sample.

        `source` is the catalog entry that keeps it: the version or its snapshot.
        """
        whole = max(version.size, 1)
        if (place := self._suspects.pop(version.page_id.hex(), whole)) < whole:
            start = place - place % CHUNK_SIZE
            self._again[version, source] = [range(start, min(start + CHUNK_SIZE, whole))]
        step = whole if whole <= self._size else self._part_size
        for start in range(0, whole, step):
            part = range(start, min(start + step, whole))
            # The files of a pack get the same rank, because fetching any of them downloads the whole pack.
            rank = int.from_bytes(blake3(self._seed + _mark(version.root, start)).digest(8))
            self._count += 1
            heapq.heappush(self._chosen, (-rank, -self._count, part, version, source))
            self._left -= len(part)
            while self._left < 0 or len(self._chosen) > _PARTS_MAX:
                self._left += len(heapq.heappop(self._chosen)[2])

    def chosen(self) -> Iterable[tuple[VersionEntry, VersionEntry, list[range]]]:
        """Return the file versions that were sampled for a test restore, with earlier failures first.

        Each tuple has the version, the catalog entry that keeps it (itself or its snapshot), and the byte ranges to
        fetch.
        """
        parts = {key: some.copy() for key, some in self._again.items()}
        for *_, part, version, source in sorted(self._chosen, key=lambda one: -one[1]):
            parts.setdefault((version, source), []).append(part)
        return [(version, source, some) for (version, source), some in parts.items()]


def mark_of(version: VersionEntry, *places: int) -> bytes:
    """Return a 32-byte id for some byte offsets in a version, under which a drill records them as recovered."""
    return _mark(version.page_id, *places)


def _mark(subject: bytes, *places: int) -> bytes:
    return blake3(subject + b"".join(place.to_bytes(8) for place in places)).digest()


def pack_proven(seed: bytes, proven: Set[bytes]) -> bytes:
    """Encode a drill's progress: its seed, then the ids of the blocks and file ranges (`mark_of`) recovered so far."""
    return seed + b"".join(sorted(proven))


def unpack_proven(seed: bytes, data: bytes) -> set[bytes]:
    """Decode the ids that a drill has already recovered. The set is empty if the data has another drill's seed."""
    places = range(SEED_SIZE, len(data) - ID_SIZE + 1, ID_SIZE) if data[:SEED_SIZE] == seed else ()
    return {data[at : at + ID_SIZE] for at in places}


class DrillHistory(Struct, frozen=True):
    """What a computer remembers about its test restores. Times are Unix times, and 0 means never."""

    passed: float = 0.0
    failed: float = 0.0
    problem: Annotated[str, Meta(max_length=200)] = ""
    """Why the last drill failed. It is cleared when a drill passes."""
    suspects: Annotated[Mapping[str, Annotated[int, Meta(ge=0)]], Meta(max_length=NAMED_MAX)] = {}
    """The files that a test restore could not recover, which the next test restore tries again.

    The mapping leads from the id of a file version's root block to the byte offset that failed.
    """
    began: float = 0.0
    """When the node's current automatic drill began."""
    seed: bytes = b""
    tries: int = 0
    """The number of attempts that the current automatic drill has made."""
    tried: float = 0.0
    """When the last automatic attempt began."""

    def is_due(self, now: float) -> bool:
        """Whether the node should attempt a test restore now. Future times come from a wrong clock, and are ignored."""
        if 0 <= now - self.tried < (_RETRY_S if self.tries and not self.problem else DAY):
            return False
        return bool(self.problem) or not 0 <= now - self.passed < _MONTH

    def trying(self, now: float, seed: bytes) -> DrillHistory:
        """Return the history after recording the start of an attempt at an automatic test restore.

        The attempt continues a recent test restore, or else begins a new one whose random sample is drawn with `seed`.
        """
        if self.tries and 0 <= now - self.began < (_WEEK if self.problem else _MONTH):
            return replace(self, tries=self.tries + 1, tried=now)
        return replace(self, began=now, seed=seed, tries=1, tried=now)

    def after(self, drill: Drill, lost: Mapping[str, int], now: float) -> DrillHistory:
        """Return the history updated with a drill's result. `lost` has the offsets that the next drill must retry.

        A lost catalog makes neither a pass nor a failure: the health status reports it until it is acknowledged.
        """
        if drill.outcome is Outcome.PASSED:
            return DrillHistory(passed=now)
        if drill.outcome in (Outcome.EMPTY, Outcome.NO_COPIES) or drill.lost_catalogs:
            return DrillHistory(passed=self.passed, tried=self.tried)
        if drill.outcome in (Outcome.ALONE, Outcome.ABSENT):
            return replace(self, tries=0)
        paths = [miss.key for miss in drill.missed if miss.reason is drill.outcome]
        files = count_of(len(paths), "file") + (" or more" if len(paths) == NAMED_MAX else "")
        what = "a catalog" if "" in paths else files
        if drill.outcome is Outcome.LOST:
            problem, suspects = (
                f"{what} could not be recovered",
                dict(islice({**self.suspects, **lost}.items(), NAMED_MAX)),
            )
            # A new loss starts a new drill, because an earlier attempt may have recorded that data as recovered.
            tries = self.tries if (problem, suspects) == (self.problem, self.suspects) else 0
            return replace(self, failed=now, problem=problem, suspects=suspects, tries=tries)
        if not self.problem and self.tries >= _TRIES_MIN and now - self.began >= _WEEK:
            return replace(self, failed=now, problem=f"{what} could not be fetched for a week")
        return self
