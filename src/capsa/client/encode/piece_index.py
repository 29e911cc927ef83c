"""The deduplication index: where any of the owner's computers has stored a chunk or small file with a given hash.

The local node stores the index, but cannot decrypt it. The index only gives hints: it may be deleted or outdated at any
time, a pack is claimed before it is relied on, and reading needs no index. Missing rows are rebuilt from the catalog.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final, TypeAlias

import msgspec
from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from capsa.client.batches import CallBatcher, abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import Owner
from capsa.client.files.blocks import entries_of, unless_unreadable
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import Inner, Leaf, PageRef, fetch_root
from capsa.core.catalog.removals import removed_by, tombstones_in
from capsa.core.control.packs import PIECE_NAME_SIZE, FindPieces, NotePieces
from capsa.core.files.caps import Cap
from capsa.core.files.names import last_part
from capsa.core.files.packer import Pack, Piece
from capsa.core.files.pages import Kind, PieceRef, Shape
from capsa.core.files.tree import WantedChunk
from capsa.core.ids import BlockId
from capsa.core.keys import Label, derive
from capsa.core.messages import LIST_MAX
from capsa.errors import DiskError
from capsa.runtime import Entropy

DEDUPLICATED_SIZE_MIN: Final = 256
"""The size in bytes below which files are not deduplicated, because an index row would be as large as the file."""
_SIMILAR_PACKS: Final = 8
"""The file size, in packs, above which files of similar size or the same name are candidates for deduplication.

Such large files are rare, so two of them may well be versions of each other.
"""
_NONCE_SIZE: Final = 12
_NOTHING: Final = Piece(Pack(), b"", 0, 0)
_PLACE: Final = msgspec.msgpack.Decoder(tuple[bytes, int, bytes, int, int])

Row: TypeAlias = tuple[bytes, Piece]
"""A row of the deduplication index: a hashed name, and the location of a chunk or of a file's root page.

For the root of an unpacked file, `Piece.stored` is 0.
"""


class PieceIndex:
    """Reads and writes the encrypted deduplication index, which the local node stores."""

    def __init__(
        self,
        link: ControlClient,
        owner: Owner,
        entropy: Entropy,
        shape: Shape,
        lookups: CallBatcher[bytes, dict[bytes, bytes]] | None = None,
    ) -> None:
        """Open the index. Instances with the same `lookups` merge their concurrent lookups into one request."""
        self._link = link
        self._lookups = lookups
        self._device = owner.device
        self._entropy = entropy
        self._shape = shape
        self._name_key = derive(owner.keys.catalog, Label.PIECE_NAME)
        self._cipher = AESGCM(derive(owner.keys.catalog, Label.PIECE_PLACE))
        self._learnt: list[Row] = []

    # --- names

    def chunk_name(self, digest: bytes) -> bytes:
        """Return the keyed hash under which the index stores the chunk with this digest."""
        return self._name(b"c" + digest)

    def file_name(self, digest: bytes) -> bytes:
        """Return the keyed hash under which the index stores the root page of a small file with this digest."""
        return self._name(b"f" + digest)

    def similarity_names(self, path: str, size: int, mtime_ns: int) -> list[bytes]:
        """Return the index names under which to find stored files that may share chunks with a large, unread file.

        They are derived from its size, time and name. The first two find files that are probably identical.
        """
        hints = [f"t{size} {mtime_ns}", f"n{size} {last_part(path)}", f"s{size}"]
        if size >= _SIMILAR_PACKS * self._shape.pack_size:
            hints += [f"l{last_part(path)}", f"b{size.bit_length()} {size >> size.bit_length() - 3}"]
        return [self._name(hint.encode()) for hint in hints]

    def _name(self, subject: bytes) -> bytes:
        return blake3(subject, key=self._name_key).digest(PIECE_NAME_SIZE)

    # --- rows

    async def find(self, names: Iterable[bytes]) -> dict[bytes, Piece]:
        """Look up keyed hashes in the deduplication index, and return where each known blob is stored.

        The results lack their length and digest.
        """
        if not (wanted := list(names)):
            return {}
        values = await (self._lookups.call(self._fetch, wanted) if self._lookups else self._fetch(wanted))
        pieces = ((name, self._open(name, values[name])) for name in wanted if name in values)
        return {name: piece for name, piece in pieces if piece is not None}

    async def _fetch(self, names: Iterable[bytes]) -> dict[bytes, bytes]:
        """Return the encrypted values of those names that the index has."""
        values: dict[bytes, bytes] = {}
        for some in batched(dict.fromkeys(names), LIST_MAX):
            reply = await self._link.ask(FindPieces(tuple(some)))
            values |= {name: value for name, value in zip(some, reply.values, strict=True) if len(value) > _NONCE_SIZE}
        return values

    async def note(self, rows: Iterable[Row]) -> None:
        """Record in the deduplication index where blobs are stored, replacing entries with the same keyed hash.

        The packs that contain these blobs must be finished.
        """
        for some in batched(rows, LIST_MAX):
            random = self._entropy.take(_NONCE_SIZE * len(some))
            values = [self._seal(*row, random[_NONCE_SIZE * at :][:_NONCE_SIZE]) for at, row in enumerate(some)]
            await self._link.ask(NotePieces(tuple(name for name, _ in some), tuple(values)))

    def _seal(self, name: bytes, piece: Piece, nonce: bytes) -> bytes:
        place = msgspec.msgpack.encode((piece.pack.id, piece.pack.size, piece.key, piece.offset, piece.stored))
        return nonce + self._cipher.encrypt(nonce, place, name)

    def _open(self, name: bytes, value: bytes) -> Piece | None:
        try:
            pack, size, *rest = _PLACE.decode(self._cipher.decrypt(value[:_NONCE_SIZE], value[_NONCE_SIZE:], name))
        except InvalidTag, msgspec.DecodeError:
            return None
        return Piece(Pack(BlockId(pack), size), *rest)  # type: ignore[arg-type]

    # --- rebuilding the index from the catalog

    def rows_of(self, version: VersionEntry) -> list[Row]:
        """Return the index rows by which later puts find this version as a duplicate or a similar file."""
        if version.kind is not Kind.FILE or version.is_snapshot or version.size < DEDUPLICATED_SIZE_MIN:
            return []
        cap = version.cap
        root = Piece(
            Pack(cap.root, version.packing.pack_size if version.packing else 0), cap.key, cap.offset, cap.stored
        )
        if version.size <= self._shape.inline_max:
            return [(self.file_name(version.digest), root)]
        names = self.similarity_names(version.key, version.size, version.mtime_ns)
        return [(name, root) for name in (names if cap.stored else names[:2])]

    def learnt_row(self, cap: Cap) -> Row:
        """Return the row which says that the chunks of a packed file are in the index."""
        return self._name(b"k" + cap.root + cap.key), _NOTHING

    async def learn_chunks(self, caps: Iterable[Cap]) -> bool:
        """Add the chunks of packed files to the index, and return whether any of these files was not indexed yet."""
        marks = {self.learnt_row(cap)[0]: cap for cap in caps}
        indexed = await self.find(marks)
        for cap in (cap for mark, cap in marks.items() if mark not in indexed):
            await self._learn_file(cap)
        return len(indexed) < len(marks)

    async def _learn_file(self, cap: Cap) -> None:
        with unless_hint_is_unreadable():
            async for some in abatched(entries_of(cap, self._link.fetch, self._shape), LIST_MAX):
                chunks = [one.entry for one in some if isinstance(one, WantedChunk)]
                pieces = [Piece.of(chunk) for chunk in chunks if isinstance(chunk, PieceRef)]
                await self.note((self.chunk_name(piece.digest), piece) for piece in pieces)
            await self.note([self.learnt_row(cap)])

    async def learn(self, contents: CatalogView) -> None:
        """Index the other computers' new versions for deduplication, and this computer's if the index is new.

        The chunks of other computers' files are indexed only when a new file seems related, because their pages may
        have to be fetched.
        """
        own = self._name(b"own")
        has_own = bool(await self.find([own]))
        for device, root in contents.roots.items():
            if root is not None and (device != self._device or not has_own):
                with unless_hint_is_unreadable():
                    await self._learn_pages(contents, [root])
        await self.note([*self._learnt, *(() if has_own else [(own, _NOTHING)])])
        self._learnt.clear()

    async def _learn_pages(self, contents: CatalogView, refs: Sequence[PageRef]) -> None:
        names = [self._name(b"p" + ref.id) for ref in refs]
        known = await self.find(names)
        for name, ref in zip(names, refs, strict=True):
            if name in known:
                continue
            if isinstance(page := await contents.drive(fetch_root(ref)), Inner):
                await self._learn_pages(contents, [child.page for child in page.items])
            else:
                await self._learn_leaf(page)
            self._learnt.append((name, _NOTHING))
            if len(self._learnt) >= LIST_MAX:
                await self.note(self._learnt)
                self._learnt.clear()

    async def _learn_leaf(self, leaf: Leaf) -> None:
        ended = removed_by(tombstones_in(leaf.items))
        for version in (one for one in leaf.items if isinstance(one, VersionEntry) and one.dot not in ended):
            self._learnt += self.rows_of(version)
            if version.packing and version.size > self._shape.inline_max and version.dot.device == self._device:
                await self.learn_chunks([version.cap])


@contextmanager
def unless_hint_is_unreadable() -> Iterator[None]:
    """Suppress errors from reading a candidate for deduplication, as on an unplugged target.

    Its data is stored again.
    """
    with unless_unreadable(), suppress(DiskError):
        yield
