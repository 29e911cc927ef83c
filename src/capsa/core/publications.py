"""Publications: signed lists of the folders that an owner lets all members read, which the nodes pass on.

Each device signs its own numbered publications, and readers merge them, as they do with catalogs. So devices need not
agree before they publish, and no clock matters. Each publication has a version vector (`seen`). If a publication lacks
a folder that its device had seen, it has removed that folder. Otherwise the folder is new.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Annotated, Final, TypeAlias

import msgspec
from blake3 import blake3
from msgspec import Meta, Struct

from capsa.core.batches import batched
from capsa.core.catalog.pages import PageRef
from capsa.core.encoding import decode, encode
from capsa.core.files.names import PATH_SIZE_MAX, SEPARATOR, is_valid_path
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.keys import Label, SigningKey, length_prefixed, verify
from capsa.core.messages import Count, Id, Ids, Message, Request
from capsa.errors import FormatError, UsageError

VERSION: Final = 1
FOLDERS_MAX: Final = 64
PUBLICATION_SIZE_MAX: Final = 16 * 1024
NAME_LENGTH_MAX: Final = 100
"""The maximum length of a published folder's name, in characters."""
DEVICES_MAX: Final = 8
"""The maximum number of one owner's publications that are kept, and of devices in a version vector.

Those with the highest numbers stay.
"""
KEPT_MAX: Final = 1024
"""The maximum number of publications that a node keeps in total."""
TRADED_MAX: Final = 64
"""The maximum number of publications in one message, each of which needs a signature check."""
TRADED_SIZE_MAX: Final = 512 * 1024
"""The maximum total bytes of the publications in one message."""

Seconds: TypeAlias = Annotated[int, Meta(ge=0, lt=2**53)]
Number: TypeAlias = Annotated[int, Meta(ge=1, lt=2**53)]
Value: TypeAlias = Annotated[bytes, Meta(max_length=PUBLICATION_SIZE_MAX)]
Values: TypeAlias = Annotated[tuple[Value, ...], Meta(max_length=TRADED_MAX)]


class Mark(msgspec.Struct, frozen=True, array_like=True, order=True):
    """An entry of a version vector: a device, and the sequence number of one of its publications."""

    device: Id
    number: Number


class Folder(msgspec.Struct, frozen=True, array_like=True):
    """A published folder: its public name, its stored path (`key`), and the root page of its listing."""

    name: Annotated[str, Meta(min_length=1, max_length=NAME_LENGTH_MAX)]
    key: Annotated[str, Meta(min_length=1, max_length=PATH_SIZE_MAX)]
    begun: Mark
    """The publication that first contained this folder, which serves as the folder's id."""
    renewed: Number
    """The number of the publication that last changed this folder."""
    listing: PageRef | None
    """The root page of the folder's listing; None while the folder has no files."""


class Publication(msgspec.Struct, frozen=True, array_like=True):
    """One device's numbered list of all folders that its owner publishes, sorted by name."""

    version: Annotated[int, Meta(ge=VERSION, le=VERSION)]
    device: Id
    number: Number
    created: Seconds
    """The Unix time at which the publication was signed. It is only for display."""
    seen: Annotated[tuple[Mark, ...], Meta(max_length=DEVICES_MAX)]
    """The newest publication of each other device that this publication builds on, sorted by device."""
    folders: Annotated[tuple[Folder, ...], Meta(max_length=FOLDERS_MAX)]


class _Signed(msgspec.Struct, frozen=True, array_like=True):
    owner: Id
    body: Value
    signature: Annotated[bytes, Meta(min_length=64, max_length=64)]


@dataclass(frozen=True, slots=True)
class SignedPublication:
    """An owner's list of published folders whose signature was verified, with its original signed bytes.

    These bytes contain the decryption keys of the folders' file lists.
    """

    owner: OwnerId
    publication: Publication
    signed: bytes = field(repr=False)

    @property
    def digest(self) -> bytes:
        """Return the 32-byte hash that identifies this signed publication."""
        return blake3(self.signed).digest()

    @property
    def mark(self) -> Mark:
        """Return the device and the sequence number of this publication."""
        return Mark(self.publication.device, self.publication.number)

    @classmethod
    def parse(cls, signed: bytes, network: NetworkId) -> SignedPublication:
        """Return the publication in `signed`; `FormatError` if it is malformed, `SignatureError` if it is forged."""
        outer = decode(_Signed, signed, size_max=PUBLICATION_SIZE_MAX)
        publication = decode(Publication, outer.body, size_max=PUBLICATION_SIZE_MAX, grows=True)
        _check(publication)
        verify(outer.owner, _message(network, outer.body), outer.signature)
        return cls(OwnerId(outer.owner), publication, signed)

    def covers(self, other: SignedPublication) -> bool:
        """Whether this publication supersedes, or equals, another publication of the same owner."""
        mark = other.mark
        if mark.device == self.mark.device:
            return (self.mark.number, self.digest) >= (mark.number, other.digest)
        return any(seen.device == mark.device and seen.number >= mark.number for seen in self.publication.seen)


def _check(publication: Publication) -> None:
    names = [folder.name for folder in publication.folders]
    devices = [seen.device for seen in publication.seen]
    ascending = all(a < b for a, b in pairwise(names)) and all(a < b for a, b in pairwise(devices))
    if not ascending or publication.device in devices:
        raise FormatError("The parts of a publication are out of order.")
    if not all(_is_name(folder.name) and is_valid_path(folder.key) for folder in publication.folders):
        raise FormatError("A publication has an invalid name.")


def _is_name(name: str) -> bool:
    return is_valid_path(name) and SEPARATOR not in name


def _message(network: NetworkId, body: bytes) -> bytes:
    """Return the bytes that a publication's signature covers.

    They have four parts, so that nobody can pass them off as a statement, whose signature covers three.
    """
    return length_prefixed(Label.SIGN_PUBLICATION.encode(), network, b"", body)


def sign_publication(owner: SigningKey, network: NetworkId, publication: Publication) -> SignedPublication:
    """Sign a publication; `UsageError` if it has too many folders, or too long names."""
    if len(publication.folders) > FOLDERS_MAX:
        raise UsageError(
            f"At most {FOLDERS_MAX} folders can be published.", "Unpublish one first, or publish a parent folder."
        )
    body = encode(publication)
    signed = encode(_Signed(owner.public, body, owner.sign(_message(network, body))))
    if len(signed) > PUBLICATION_SIZE_MAX:
        raise UsageError("The names of all published folders are too long together.", "Unpublish one first.")
    return SignedPublication.parse(signed, network)


def check_folder_name(name: str) -> str:
    """Return the name, if a folder can be published under it; else `UsageError`."""
    if not name or len(name) > NAME_LENGTH_MAX or not _is_name(name):
        raise UsageError(
            "A folder cannot be published under this name.",
            f"Give at most {NAME_LENGTH_MAX} characters, without slashes and control characters.",
        )
    return name


# --- several devices


class Published(Struct, frozen=True):
    """The folders that an owner lets all members read, merged from the lists that the owner's devices have signed.

    `seen` has the sequence number of each device's newest list.
    """

    folders: tuple[Folder, ...] = ()
    seen: Mapping[bytes, int] = {}
    created: int = 0

    def next(self, device: NodeId, created: int, folders: Iterable[Folder]) -> Publication:
        """Build a device's next publication, which replaces the published folders with the given folders."""
        others = sorted((Mark(one, number) for one, number in self.seen.items() if one != device), key=_by_number)
        seen = tuple(sorted(others[-DEVICES_MAX:]))
        in_order = tuple(sorted(folders, key=lambda folder: folder.name))
        return Publication(VERSION, device, self.next_number, created, seen, in_order)

    @property
    def next_number(self) -> int:
        """Return the number for the next publication, which is higher than that of any device so far."""
        return 1 + max(self.seen.values(), default=0)


def newest(values: Iterable[SignedPublication]) -> list[SignedPublication]:
    """Return those of an owner's publications that no other supersedes, at most `DEVICES_MAX`."""
    kept: list[SignedPublication] = []
    for value in sorted(values, key=lambda value: (value.mark.number, value.digest), reverse=True):
        if not any(one.covers(value) for one in kept):
            kept.append(value)
    return kept[:DEVICES_MAX]


def combine(values: Sequence[SignedPublication]) -> Published:
    """Merge the publications of an owner's devices into one list of published folders.

    A folder that one device unpublished is gone, though another, which did not know of it, renewed the folder since.
    Of two folders that got one name at once, the one with the higher number stays.
    """
    seen: dict[bytes, int] = {}
    for value in values:
        for mark in (*value.publication.seen, value.mark):
            seen[mark.device] = max(mark.number, seen.get(mark.device, 0))
    found: dict[Mark, Folder] = {}
    for folder in (folder for value in values for folder in value.publication.folders):
        if not any(_removed(value, folder) for value in values):
            found[folder.begun] = max(found.get(folder.begun, folder), folder, key=_by_renewal)
    by_name = {folder.name: folder for folder in sorted(found.values(), key=lambda folder: _by_number(folder.begun))}
    created = max((value.publication.created for value in values), default=0)
    return Published(tuple(by_name[name] for name in sorted(by_name)), seen, created)


def _removed(value: SignedPublication, folder: Folder) -> bool:
    """Whether a publication has unpublished a folder: its device knew the folder, but left it out."""
    knew = any(
        mark.device == folder.begun.device and mark.number >= folder.begun.number
        for mark in (*value.publication.seen, value.mark)
    )
    return knew and all(one.begun != folder.begun for one in value.publication.folders)


def _by_number(mark: Mark) -> tuple[int, bytes]:
    return mark.number, mark.device


def _by_renewal(folder: Folder) -> tuple[int, bytes]:
    return folder.renewed, encode(folder)


# --- messages between nodes


class ComparePublications(Request["PublicationNames"], frozen=True, array_like=True):
    """Ask a node for its publications' digests, unless their hash equals `sum`."""

    code = 90
    sum: Annotated[bytes, Meta(max_length=32)]


class PublicationNames(Message, frozen=True, array_like=True):
    """The digests of the publications that a node keeps or has declined. `same` says that both nodes agree."""

    code = 91
    same: bool
    digests: Ids = ()


class TradePublications(Request["Publications"], frozen=True, array_like=True):
    """Exchange members' signed lists of published folders with another node.

    `wanted` has the digests of the lists to fetch, and `values` has the lists that are sent in return.
    """

    code = 92
    wanted: Ids = ()
    values: Values = ()


class Publications(Message, frozen=True, array_like=True):
    """The reply to `TradePublications`: as many of the requested publications as fit into a message."""

    code = 93
    values: Values = ()


# --- messages of commands


class ListPublications(Request["PublicationList"], frozen=True, array_like=True):
    """List, in pages, the publications that the local node knows.

    If `own` is true, only those of the node's owner are listed.
    """

    code = 240
    own: bool = False
    after: Annotated[bytes, Meta(max_length=32)] = b""


class PublicationList(Message, frozen=True, array_like=True):
    """One page of signed publications, sorted by digest. `last` is the next cursor, and is empty at the end."""

    code = 241
    values: Values
    last: Annotated[bytes, Meta(max_length=32)] = b""


class Publish(Request["PublishReply"], frozen=True, array_like=True):
    """Have the node store the owner's signed list of published folders, and send it to all connected members."""

    code = 242
    value: Value


class PublishReply(Message, frozen=True, array_like=True):
    """Whether the node has stored a publication, and how many other nodes have received it.

    The node refuses it if it knows a publication that the new one does not build on. The command then builds it again.
    """

    code = 243
    kept: bool
    told: Count = 0


def fitting(values: Sequence[SignedPublication]) -> tuple[SignedPublication, ...]:
    """Return as many of the first publications as fit into one message."""
    batches = batched(values, TRADED_MAX, size_max=TRADED_SIZE_MAX, size=lambda value: len(value.signed))
    return tuple(next(batches, ()))


def sum_of(digests: Iterable[bytes]) -> bytes:
    """Return an order-independent hash of publications' digests, by which two nodes compare their sets."""
    return blake3(b"".join(sorted(digests))).digest()
