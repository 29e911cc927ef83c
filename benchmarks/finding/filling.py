"""Make the catalog of a device with any number of files, without the files: its pages lie in one file."""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, BinaryIO, Final, cast

import msgspec
from blake3 import blake3

from capsa.client.catalog.contents import CatalogView
from capsa.client.gaps import GapLog
from capsa.core.batches import batched
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.pages import Child, Inner, Leaf, NewPage, PageRef, Steps, open_page, seal_page
from capsa.core.catalog.update import insert
from capsa.core.files.pages import Kind
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.keys import OwnerKeys

KEYS: Final = OwnerKeys.from_entropy(bytes(32))
DEVICE: Final = NodeId(b"\x01" * 32)
RARE: Final = "chart-of-rivers"
"""A word that one name has in each hundred thousand."""

_LEAF_ITEMS: Final = 220
_INNER_ITEMS: Final = 300
_WORDS: Final = (
    *("summer", "holiday", "beach", "mountain", "invoice", "report", "letter"),
    *("film", "music", "scan", "draft", "budget", "family", "garden"),
)
_TYPES: Final = {"jpg": "image/jpeg", "png": "image/png", "pdf": "application/pdf", "txt": "text/plain"}


def names(count: int) -> list[str]:
    """Return so many keys, in order."""
    rng, found = random.Random(1), set[str]()
    while len(found) < count:
        one, two, three = rng.choices(_WORDS, k=3)
        word = RARE if not len(found) % 100_000 else two
        ending = rng.choice(("jpg", *_TYPES))
        found.add(f"{one}/{rng.randint(1990, 2026)}/{word}-{three}/IMG_{rng.randrange(10**7):07}.{ending}")
    return sorted(found)


def version(path: str, sequence: int = 1, index: int = 0) -> VersionEntry:
    """Return an entry whose ids follow from its key."""
    seed = blake3(f"{path} {sequence}".encode()).digest()
    dot, media_type = Dot(DEVICE, sequence, index), _TYPES[path.rpartition(".")[2]]
    size, mtime = int.from_bytes(seed[:3], "big"), (1_500_000_000 + int.from_bytes(seed[:4], "big") // 20) * 10**9
    root, claim, blocks = BlockId(seed), ClaimId(seed[:16]), 1 + size // 2**20
    facts = (path, dot, sequence, Kind.FILE, size, media_type, mtime)
    return VersionEntry(*facts, root, seed[::-1], claim, seed, blocks, 3, 0)


class Shelf:
    """Pages in a file; `fetched` counts those that were asked for."""

    def __init__(self, folder: Path) -> None:
        self._pages, self._table = folder / "pages", folder / "table"
        self._places: dict[bytes, tuple[int, int]] = {}
        self._root: PageRef | None = None
        self.fetched = 0
        self.gaps = GapLog()
        if self._table.exists():
            known = msgspec.msgpack.decode(self._table.read_bytes(), type=tuple[PageRef, dict[bytes, tuple[int, int]]])
            self._root, self._places = known

    def fill(self, count: int) -> None:
        """Store the catalog of so many files."""
        entries = (version(path, 1, index) for index, path in enumerate(names(count)))
        with self._pages.open("wb") as file:
            children = list(self._write(file, (Leaf(tuple(some)) for some in batched(entries, _LEAF_ITEMS))))
            height = 0
            while len(children) > 1:
                height += 1
                groups = list(batched(children, _INNER_ITEMS))
                if len(groups) > 1 and len(groups[-1]) == 1:
                    groups[-2] += groups.pop()
                children = list(self._write(file, (Inner(height, tuple(some)) for some in groups)))
        self._keep(children[0].page)

    def add(self, entries: Sequence[VersionEntry]) -> None:
        """Add entries to the catalog."""
        assert self._root is not None
        steps = insert(self._root, entries, secret=KEYS.convergence, new_claim=lambda: ClaimId(bytes(16)))
        update = self._drive(steps)
        with self._pages.open("ab") as file:
            for page in update.pages:
                self._store(file, page)
        assert update.root is not None
        self._keep(update.root)

    def contents(self) -> CatalogView:
        """Return the catalog as a command sees it."""
        assert self._root is not None
        return CatalogView(cast(Any, self), {DEVICE: self._root})

    async def fetch(self, block: BlockId, size: int = 0, /, *, keep: bool = False, claim: bytes = b"") -> bytes:
        """Return a page, as the link to a node does."""
        self.fetched += 1
        return self._read(block)

    def _read(self, block: bytes) -> bytes:
        start, size = self._places[block]
        with self._pages.open("rb") as file:
            file.seek(start)
            return file.read(size)

    def _drive[T](self, steps: Steps[T]) -> T:
        try:
            wanted = next(steps)
            while True:
                wanted = steps.send(open_page(wanted, self._read(wanted.id)))
        except StopIteration as stop:
            result: T = stop.value
            return result

    def _write(self, file: BinaryIO, pages: Iterable[Leaf | Inner]) -> Iterator[Child]:
        for page in pages:
            child, new = seal_page(page, KEYS.convergence, ClaimId(bytes(16)))
            self._store(file, new)
            yield child

    def _store(self, file: BinaryIO, new: NewPage) -> None:
        self._places[new.id] = file.tell(), len(new.block)
        file.write(new.block)

    def _keep(self, root: PageRef) -> None:
        self._root = root
        self._table.write_bytes(msgspec.msgpack.encode((root, self._places)))


def fill(folder: Path, count: int) -> None:
    """Store the catalog of so many files in a folder."""
    Shelf(folder).fill(count)
