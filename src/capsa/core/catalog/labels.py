"""Labels: what a program said of a version that it stored, and the sums of its bytes that it expects back.

They lie in the version's note, in place of attributes (`capsa.core.catalog.notes`), and so go wherever it goes.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import astuple

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import attributes_of, describe
from capsa.core.files.attributes import ATTRIBUTES_SIZE_MAX
from capsa.errors import UsageError

_TAG: Final = -1


class Versioning(IntEnum):
    """Whether programs keep the history of the files in a folder."""

    UNSET = 0
    ENABLED = 1
    SUSPENDED = 2


class FolderRules(Struct, frozen=True, array_like=True, gc=False):
    """The settings of a top-level folder. In a `lockable` one, new versions are retained for `days` or `years`."""

    versioning: Versioning = Versioning.UNSET
    lockable: bool = False
    days: int = 0
    years: int = 0

    @property
    def retention(self) -> int:
        """Return for how many seconds new versions are retained by default."""
        return (self.days + 365 * self.years + self.years // 4) * 86400


class Checksum(Struct, frozen=True, array_like=True, gc=False):
    """A checksum of all bytes; a `composite` one is that of the checksums of their parts."""

    algorithm: str
    value: bytes
    composite: bool = False


class Filing(Struct, frozen=True, array_like=True, gc=False):
    """What a drive notes of a version: the Unix time when it was `stored`, and `properties` as names and XML."""

    stored: int
    properties: tuple[tuple[str, str], ...] = ()


class Labels(Struct, frozen=True, array_like=True, gc=False, tag=_TAG):
    """The labels of a version. Grows; the tag stands where attributes have their mode.

    `md5` is that of its bytes or, if it came in `parts`, that of their MD5s; `sizes` are runs of equal parts, each a
    size and a count, and `upload` is the end of their upload's id. `headers` are names and values, as they are to
    be given back. A `replaceable` version was stored without versioning: the next such one takes its place. `renewal`
    is a claim that retains it for longer, and the id that it had before. `rules` are those of a top-level folder.
    Only a version that came by WebDAV has a `filing`.
    """

    md5: bytes = b""
    replaceable: bool = False
    checksum: Checksum | None = None
    headers: tuple[tuple[str, str], ...] = ()
    parts: int = 0
    sizes: tuple[tuple[int, int], ...] = ()
    upload: bytes = b""
    may_be_private: bool = False
    renewal: tuple[bytes, bytes] | None = None
    rules: FolderRules | None = None
    filing: Filing | None = None


NO_LABELS: Final = Labels(may_be_private=True)
_DECODER: Final = msgspec.msgpack.Decoder(Labels)


def labels_of(version: VersionEntry) -> Labels:
    """Return the labels of a version; `NO_LABELS` if it has none that can be read."""
    if not (encoded := attributes_of(version)):
        return NO_LABELS
    try:
        return _DECODER.decode(encoded)
    except (ValueError, RecursionError):
        return NO_LABELS


def with_labels(version: VersionEntry, labels: Labels) -> VersionEntry:
    """Return a version that has these labels in place of its attributes; `UsageError` if they are too long."""
    fields = [_TAG, *astuple(labels)]
    if labels.filing is None:  # the last field: without it, the labels of S3 keep the bytes of their vectors
        fields.pop()
    if len(encoded := msgspec.msgpack.encode(fields)) > ATTRIBUTES_SIZE_MAX:
        raise UsageError(f"The metadata of {version.key} has more than {ATTRIBUTES_SIZE_MAX:,} bytes.")
    return describe(version, encoded)


def lasting_id(version: VersionEntry, labels: Labels) -> bytes:
    """Return the id under which programs know a version: it stays when its retention is made longer."""
    return labels.renewal[1] if labels.renewal and labels.renewal[0] == version.claim else version.id


def without_rules(version: VersionEntry) -> VersionEntry:
    """Return a version as it is copied: the settings of a folder stay with that."""
    return describe(version, b"") if labels_of(version).rules else version
