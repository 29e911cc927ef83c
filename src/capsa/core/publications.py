"""Publications: what an owner lets all members read, in a value that the owner signs and the nodes hand on.

Each device signs values of its own, and readers see them together, as they do with catalogs: so devices need not agree
before they publish, and no clock matters. A value says up to which number of each other device's values it builds on
those (`seen`). So a folder that one value lacks was removed by it if it had seen the folder, and is new otherwise.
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
from capsa.core.files.names import PATH_SIZE_MAX, SEPARATOR, is_sound
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.keys import Label, SigningKey, length_prefixed, verify
from capsa.core.messages import Count, Id, Ids, Message
from capsa.errors import FormatError, UsageError

VERSION: Final = 1
FOLDERS_MAX: Final = 64
PUBLICATION_SIZE_MAX: Final = 16 * 1024
NAME_LENGTH_MAX: Final = 100
"""Characters of a folder's name."""
DEVICES_MAX: Final = 8
"""Values of one owner that are kept, and devices that one value names: those with the highest numbers."""
KEPT_MAX: Final = 1024
"""Values that a node keeps in all."""
TRADED_MAX: Final = 64
"""Values in one message: each takes a signature to check."""
TRADED_SIZE_MAX: Final = 512 * 1024
"""Bytes of values in one message."""

Seconds: TypeAlias = Annotated[int, Meta(ge=0, lt=2**53)]
Number: TypeAlias = Annotated[int, Meta(ge=1, lt=2**53)]
Value: TypeAlias = Annotated[bytes, Meta(max_length=PUBLICATION_SIZE_MAX)]
Values: TypeAlias = Annotated[tuple[Value, ...], Meta(max_length=TRADED_MAX)]


class Mark(msgspec.Struct, frozen=True, array_like=True, order=True):
    """The value of a device with this number, and all its earlier ones."""

    device: Id
    number: Number


class Folder(msgspec.Struct, frozen=True, array_like=True):
    """A published folder: its name, the key that it has in the owner's catalog, and where its listing begins.

    `begun` names the value that first had it, `renewed` is the number of the one that last changed it. `listing` is
    missing while the folder has no files.
    """

    name: Annotated[str, Meta(min_length=1, max_length=NAME_LENGTH_MAX)]
    key: Annotated[str, Meta(min_length=1, max_length=PATH_SIZE_MAX)]
    begun: Mark
    renewed: Number
    listing: PageRef | None


class Publication(msgspec.Struct, frozen=True, array_like=True):
    """All folders that an owner publishes, as one device knows it; `created` in Unix seconds is only shown.

    Folders are in the order of their names, `seen` in that of its devices, without this one.
    """

    version: Annotated[int, Meta(ge=VERSION, le=VERSION)]
    device: Id
    number: Number
    created: Seconds
    seen: Annotated[tuple[Mark, ...], Meta(max_length=DEVICES_MAX)]
    folders: Annotated[tuple[Folder, ...], Meta(max_length=FOLDERS_MAX)]


class _Signed(msgspec.Struct, frozen=True, array_like=True):
    owner: Id
    body: Value
    signature: Annotated[bytes, Meta(min_length=64, max_length=64)]


@dataclass(frozen=True, slots=True)
class SignedPublication:
    """A publication whose signature holds, and its verbatim bytes, which have the keys of its listings."""

    owner: OwnerId
    publication: Publication
    signed: bytes = field(repr=False)

    @property
    def digest(self) -> bytes:
        """Return the name of this value, 32 bytes."""
        return blake3(self.signed).digest()

    @property
    def mark(self) -> Mark:
        """Return the device and number of this value."""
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
        """Whether the other value of this owner has nothing that this one does not know."""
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
    if not all(_is_name(folder.name) and is_sound(folder.key) for folder in publication.folders):
        raise FormatError("A publication has an invalid name.")


def _is_name(name: str) -> bool:
    return is_sound(name) and SEPARATOR not in name


def _message(network: NetworkId, body: bytes) -> bytes:
    """Four parts, so that nobody can pass it off as a statement, whose signatures cover three."""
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
    """What an owner publishes according to all devices: the folders by name, and up to where each device was heard."""

    folders: tuple[Folder, ...] = ()
    seen: Mapping[bytes, int] = {}
    created: int = 0

    def next(self, device: NodeId, created: int, folders: Iterable[Folder]) -> Publication:
        """Return the value with which a device says that these are all folders now."""
        others = sorted((Mark(one, number) for one, number in self.seen.items() if one != device), key=_by_number)
        seen = tuple(sorted(others[-DEVICES_MAX:]))
        in_order = tuple(sorted(folders, key=lambda folder: folder.name))
        return Publication(VERSION, device, self.next_number, created, seen, in_order)

    @property
    def next_number(self) -> int:
        """Return the number of the next value: above all that are known, whichever device it is."""
        return 1 + max(self.seen.values(), default=0)


def newest(values: Iterable[SignedPublication]) -> list[SignedPublication]:
    """Return those values of one owner that no other covers, at most `DEVICES_MAX`."""
    kept: list[SignedPublication] = []
    for value in sorted(values, key=lambda value: (value.mark.number, value.digest), reverse=True):
        if not any(one.covers(value) for one in kept):
            kept.append(value)
    return kept[:DEVICES_MAX]


def combine(values: Sequence[SignedPublication]) -> Published:
    """Return what the values of one owner come to.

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
    """Whether a value lacks a folder that its device knew."""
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


class ComparePublications(Message, frozen=True, array_like=True):
    """Ask which publications a node keeps, if not those with this sum. The reply is `PublicationNames`."""

    code = 90
    sum: Annotated[bytes, Meta(max_length=32)]


class PublicationNames(Message, frozen=True, array_like=True):
    """The digests of the publications that a node keeps, unless they are the `same`, and of those that it declined."""

    code = 91
    same: bool
    digests: Ids = ()


class TradePublications(Message, frozen=True, array_like=True):
    """Ask for the publications of these digests, and bring others in return. The reply is `Publications`."""

    code = 92
    wanted: Ids = ()
    values: Values = ()


class Publications(Message, frozen=True, array_like=True):
    """The first of those that were asked for, as many as there is room for."""

    code = 93
    values: Values = ()


PUBLICATION_MESSAGES: tuple[type[Message], ...] = (
    ComparePublications,
    PublicationNames,
    TradePublications,
    Publications,
)


# --- messages of commands


class ListPublications(Message, frozen=True, array_like=True):
    """Ask for what a home's node knows of what members publish, from behind this digest on; with `own`, of its owner.

    The reply is `PublicationList`.
    """

    code = 240
    own: bool = False
    after: Annotated[bytes, Meta(max_length=32)] = b""


class PublicationList(Message, frozen=True, array_like=True):
    """Signed values in the order of their digests; `last` is the digest to go on behind, empty at the end."""

    code = 241
    values: Values
    last: Annotated[bytes, Meta(max_length=32)] = b""


class Publish(Message, frozen=True, array_like=True):
    """Keep what this home's owner signed, and tell all connected members. The reply is `PublishReply`."""

    code = 242
    value: Value


class PublishReply(Message, frozen=True, array_like=True):
    """Whether it was kept, and how many other nodes have it.

    It is not if this node knows a value that it does not build on: the command makes it anew then.
    """

    code = 243
    kept: bool
    told: Count = 0


def fitting(values: Sequence[SignedPublication]) -> tuple[SignedPublication, ...]:
    """Return the first values, as many as one message has room for."""
    batches = batched(values, TRADED_MAX, size_max=TRADED_SIZE_MAX, size=lambda value: len(value.signed))
    return tuple(next(batches, ()))


def sum_of(digests: Iterable[bytes]) -> bytes:
    """Return a hash of what a node keeps, 32 bytes."""
    return blake3(b"".join(sorted(digests))).digest()
