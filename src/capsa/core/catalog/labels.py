"""Labels: what a program said of a version that it stored, and the sums of its bytes that it expects back.

They lie in the version's note, in place of attributes (`capsa.core.catalog.notes`), and so go wherever it goes.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import astuple, replace

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import attributes_of, describe
from capsa.core.encoding import without_added
from capsa.core.files.attributes import ATTRIBUTES_SIZE_MAX
from capsa.core.files.filenames import spell, unspell
from capsa.core.files.names import last_part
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
    """What WebDAV records with a version of a file or a folder. Grows."""

    stored: int
    """The Unix time at which the version was stored."""
    properties: tuple[tuple[str, str], ...] = ()
    """The name and the XML of each property that a client has set."""
    name_form: bytes | None = None
    """The file's name as the client sent it, if the key has it in another Unicode form; otherwise empty.

    None if the version was stored by a release that did not record this.
    """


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
    else:
        fields[-1] = without_added(labels.filing, 1)
    if len(encoded := msgspec.msgpack.encode(fields)) > ATTRIBUTES_SIZE_MAX:
        raise UsageError(f"The metadata of {version.key} has more than {ATTRIBUTES_SIZE_MAX:,} bytes.")
    return describe(version, encoded)


def listed_name(version: VersionEntry) -> bytes:
    """Return a version's name within its folder, in the Unicode form in which a WebDAV client has sent it."""
    part = last_part(version.key)
    filing = labels_of(version).filing
    if filing and filing.name_form and spell(filing.name_form) == part:  # otherwise the file was renamed since
        return filing.name_form
    return unspell(part)


def with_name_form(version: VersionEntry, name_form: bytes | None) -> VersionEntry:
    """Return a version with this `Filing.name_form`. It stays unchanged for None, or if it has no filing."""
    if name_form is None or (labels := labels_of(version)).filing is None:
        return version
    return with_labels(version, replace(labels, filing=replace(labels.filing, name_form=name_form)))


def lasting_id(version: VersionEntry, labels: Labels) -> bytes:
    """Return the id under which programs know a version: it stays when its retention is made longer."""
    return labels.renewal[1] if labels.renewal and labels.renewal[0] == version.claim else version.id


def without_rules(version: VersionEntry) -> VersionEntry:
    """Return a version as it is copied: the settings of a folder stay with that."""
    return describe(version, b"") if labels_of(version).rules else version
