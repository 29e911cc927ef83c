"""Entries and a shelf of blocks that the catalog's tests share."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec
from blake3 import blake3

from capsa.core.catalog.entries import Dot, Entry, NewerEntry, RemovalEntry, StoredEntry, VersionEntry, read_entry
from capsa.core.catalog.pages import PageRef, Steps, open_page
from capsa.core.catalog.scan import Cursor, PathRange
from capsa.core.catalog.update import Update, insert
from capsa.core.encoding import encode
from capsa.core.files.pages import Kind
from capsa.core.ids import BlockId, ClaimId, NodeId

SECRET = bytes(range(32))
LAPTOP = NodeId(b"\x01" * 32)
DESKTOP = NodeId(b"\x02" * 32)


def version(
    path: str,
    sequence: int = 1,
    index: int = 0,
    *,
    device: NodeId = LAPTOP,
    lamport: int | None = None,
    kind: Kind = Kind.FILE,
) -> VersionEntry:
    """A version whose ids follow from its name."""
    seed = blake3(f"{path} {device.hex()} {sequence} {index}".encode()).digest()
    return VersionEntry(
        key=path,
        dot=Dot(device, sequence, index),
        lamport=sequence if lamport is None else lamport,
        kind=kind,
        size=1000,
        media_type="text/plain",
        mtime_ns=1_700_000_000_000_000_000,
        root=BlockId(seed),
        root_key=seed[::-1],
        claim=ClaimId(seed[:16]),
        digest=blake3(seed).digest(),
        blocks=1,
        copies=3,
        retain_until=0,
    )


def removal(
    of: VersionEntry, sequence: int = 2, index: int = 0, *, device: NodeId = LAPTOP, lamport: int = 9
) -> RemovalEntry:
    """The end of one version."""
    return RemovalEntry(of.key, Dot(device, sequence, index), lamport, (of.dot,))


def later(path: str, sequence: int = 1, index: int = 0, *more: object) -> NewerEntry:
    """An entry of a kind that this capsa does not know."""
    entry = read_entry(msgspec.msgpack.encode([9, path, [LAPTOP, sequence, index], *more]))
    assert isinstance(entry, NewerEntry) and entry.known is None
    return entry


def longer(entry: VersionEntry, *more: object) -> NewerEntry:
    """The same version with further fields."""
    longer = read_entry(msgspec.msgpack.encode([*msgspec.msgpack.decode(encode(entry)), *(more or ("more",))]))
    assert isinstance(longer, NewerEntry) and longer.known == entry
    return longer


class Shelf:
    """Blocks by id, and what was asked for since the last `forget`."""

    def __init__(self) -> None:
        self.blocks: dict[BlockId, bytes] = {}
        self.asked: list[BlockId] = []
        self._claims = 0

    def forget(self) -> None:
        self.asked.clear()

    def drive[T](self, steps: Steps[T]) -> T:
        """Run a generator to its end, handing it the pages it asks for."""
        try:
            need = next(steps)
            while True:
                self.asked.append(need.id)
                need = steps.send(open_page(need, self.blocks[need.id]))
        except StopIteration as done:
            result: T = done.value
            return result

    def insert(
        self,
        root: PageRef | None,
        entries: Iterable[Entry],
        page_size_max: int = 1024,
        taken: Iterable[StoredEntry] = (),
    ) -> Update:
        """Add entries, those `taken` from elsewhere as they are, and keep the new pages."""
        added, others = list(entries), list(taken)
        steps = insert(root, added, taken=others, secret=SECRET, new_claim=self.new_claim, page_size_max=page_size_max)
        update = self.drive(steps)
        self.blocks.update((page.id, page.block) for page in update.pages)
        return update

    def read(self, root: PageRef | None, paths: PathRange | None = None) -> list[StoredEntry]:
        """All entries of a range, in order."""
        cursor = Cursor(root, paths or PathRange())
        found: list[StoredEntry] = []
        while entries := self.drive(cursor.next_leaf()):
            found += entries
        return found

    def new_claim(self) -> ClaimId:
        self._claims += 1
        return ClaimId(self._claims.to_bytes(16, "big"))


def lookup(root: PageRef | None, path: str) -> Steps[tuple[StoredEntry, ...]]:
    """Return all entries of one key in the tree at `root`. Raises as `Cursor.next_leaf`."""
    cursor = Cursor(root, PathRange.only(path))
    found: list[StoredEntry] = []
    while entries := (yield from cursor.next_leaf()):
        found += entries
    return tuple(found)
