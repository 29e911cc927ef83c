"""The notes from which the ages of catalog entries follow (`capsa.core.lifecycle.ages`).

While any bucket has lifecycle rules, the catalog gets one *day mark* a day, which records how far each computer's
catalog had got by then. Two rarer marks record what a day mark cannot: a merged catalog, and what preceded the rules.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import takewhile
from typing import Annotated, ClassVar, Final

from msgspec import Meta, Struct

from capsa.core.catalog.entries import Count
from capsa.core.catalog.heads import Head
from capsa.core.catalog.removals import Note
from capsa.core.catalog.scan import PathRange
from capsa.core.encoding import decode
from capsa.errors import FormatError

DAY_SECONDS: Final = 86400
_FOLDER: Final = ".capsa-days/"
MARK_PATHS: Final = PathRange.under(_FOLDER)
_WRITER_SIZE: Final = 8
_WRITERS_MAX: Final = 256
_NOTE_SIZE_MAX: Final = 8192

type _Writer = Annotated[bytes, Meta(min_length=_WRITER_SIZE, max_length=_WRITER_SIZE)]
type _Sequences = Annotated[tuple[tuple[_Writer, Count], ...], Meta(max_length=_WRITERS_MAX)]
"""The first bytes of each device's id, with the sequence number of its newest head."""


class DayMark(Struct, frozen=True, array_like=True):
    """A record that the catalog had certain entries by a certain time. Later releases may append fields."""

    kind: ClassVar[bytes] = b"lday"
    time: Count
    """The Unix time, by the latest of the clocks that agreed."""
    is_confirmed: bool
    """Whether other computers agreed on the time."""
    lamport: Count
    """The highest Lamport time in the catalog."""
    sequences: _Sequences

    @classmethod
    def of(cls, heads: Sequence[Head], time: int, *, is_confirmed: bool) -> DayMark:
        """Describe a catalog by its heads, which must have been read before the time."""
        return cls(time, is_confirmed, *_progress_of(heads))

    @property
    def path(self) -> str:
        """The catalog path of the mark's note, which is the same for a whole day."""
        return f"{_FOLDER}{self.time // DAY_SECONDS:08}"


class MergeMark(Struct, frozen=True, array_like=True):
    """A record that a head's entries were copied into another catalog. Later day marks may never see that head.

    Later releases may append fields.
    """

    kind: ClassVar[bytes] = b"lmrg"
    path: ClassVar[str] = f"{_FOLDER}merges"
    writer: _Writer
    sequence: Count
    is_fork: bool
    """Whether the head is a branch of a fork, whose sequence numbers the earlier marks know for other entries."""

    @classmethod
    def of(cls, head: Head, *, is_fork: bool) -> MergeMark:
        """Describe the head whose entries are copied."""
        return cls(writer_of(head.device), head.sequence, is_fork)


class StartMark(Struct, frozen=True, array_like=True):
    """A record of the entries that the catalog had when a lifecycle rule was set while no bucket had one.

    It has no time, so any computer can write it, whatever its clock shows. Later releases may append fields.
    """

    kind: ClassVar[bytes] = b"lbeg"
    path: ClassVar[str] = f"{_FOLDER}starts"
    lamport: Count
    """The highest Lamport time in the catalog."""
    sequences: _Sequences

    @classmethod
    def of(cls, heads: Sequence[Head]) -> StartMark:
        """Describe a catalog by its heads."""
        return cls(*_progress_of(heads))


type Mark = DayMark | MergeMark | StartMark

_KINDS: Final[dict[bytes, type[Mark]]] = {one.kind: one for one in (DayMark, MergeMark, StartMark)}


def read_marks(notes: Iterable[Note]) -> list[Mark]:
    """Return the marks among some notes, in the order in which they were written."""
    marks: list[Mark] = []
    for note in sorted(notes, key=lambda note: (note.lamport, note.dot)):
        try:
            if kind := _KINDS.get(note.mark):
                marks.append(decode(kind, note.content, size_max=_NOTE_SIZE_MAX, grows=True))
        except FormatError:
            # The owner may have stored a file at this path, and its attributes are notes too.
            continue
    return marks


def select_needed(merges: Iterable[MergeMark], written: Sequence[Mark]) -> list[MergeMark]:
    """Select the marks of merges that tell something new, given all marks in the catalog.

    One merge of a device is enough between two day marks. Otherwise each commit would add a mark while a wrong clock
    makes an active device seem inactive.
    """
    if not written:
        return []
    recent = takewhile(lambda mark: not isinstance(mark, DayMark), reversed(written))
    known = {(mark.writer, mark.is_fork) for mark in recent if isinstance(mark, MergeMark)}
    return [mark for mark in merges if mark not in written and (mark.writer, mark.is_fork) not in known]


def writer_of(device: bytes) -> bytes:
    """Return the bytes by which marks name a device."""
    return device[:_WRITER_SIZE]


def sequences_of(heads: Iterable[Head]) -> dict[bytes, int]:
    """Return the highest sequence number of each device that has entries, by the name that it has in marks."""
    # The empty heads that close a forked history have the highest possible numbers.
    return dict(sorted((writer_of(head.device), head.sequence) for head in heads if head.entries))


def _progress_of(heads: Sequence[Head]) -> tuple[int, _Sequences]:
    """Return the fields `lamport` and `sequences` of a mark, for the catalog that has these heads."""
    lamport = max((head.lamport for head in heads), default=0)
    return lamport, tuple(sorted(sequences_of(heads).items())[:_WRITERS_MAX])
