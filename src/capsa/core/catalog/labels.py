"""Labels: the S3 and WebDAV metadata of a file version, such as its headers, checksums, tags and properties.

They are stored in the version's catalog note, in place of file attributes (`capsa.core.catalog.notes`), and so are
copied and moved with the version.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final, TypeAlias

import msgspec
from msgspec import Struct
from msgspec.structs import astuple, replace

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.catalog.notes import attributes_of, describe
from capsa.core.encoding import without_added
from capsa.core.files.attributes import ATTRIBUTES_SIZE_MAX
from capsa.core.files.filenames import escape_filename, unescape_path
from capsa.core.files.names import SEPARATOR, last_part
from capsa.errors import RefusedError, UsageError

_TAG: Final = -1
_CHOSEN_SIZE_MAX: Final = 6900
"""The maximum encoded size of an object's headers and tags. Its other labels fit into the rest of a note,
except for the details of its parts.
"""

Tags: TypeAlias = tuple[tuple[str, str], ...]
"""The keys and values of an S3 object's tags, sorted by key."""


class Versioning(IntEnum):
    """The S3 versioning state of a top-level folder, which decides whether overwritten files are kept."""

    UNSET = 0
    ENABLED = 1
    SUSPENDED = 2


class CorsRule(Struct, frozen=True, array_like=True, gc=False):
    """One rule of a bucket's CORS configuration. Later releases may append fields."""

    origins: tuple[str, ...]
    """The origins of the web sites that may send requests. One `*` in each may stand for any characters."""
    methods: tuple[str, ...]
    headers: tuple[str, ...] = ()
    """The names of the headers that these requests may have, with wildcards as in `origins`."""
    exposed: tuple[str, ...] = ()
    """The names of the response headers that the web sites may read."""
    max_age: int | None = None
    """The seconds for which a browser may cache the answer to a preflight request; None leaves that to the browser."""
    id: str = ""


class FolderRules(Struct, frozen=True, array_like=True, gc=False):
    """The S3 bucket settings of a top-level folder: versioning, object lock, default retention, CORS and lifecycle."""

    versioning: Versioning = Versioning.UNSET
    lockable: bool = False
    days: int = 0
    years: int = 0
    cors: tuple[CorsRule, ...] = ()
    lifecycle: tuple[LifecycleRule, ...] = ()

    @property
    def retention(self) -> int:
        """Return for how many seconds new versions are retained by default."""
        return (self.days + 365 * self.years + self.years // 4) * 86400


class Checksum(Struct, frozen=True, array_like=True, gc=False):
    """The S3 checksum of an object. If `composite` is true, it is computed over the checksums of the upload's parts."""

    algorithm: str
    value: bytes
    composite: bool = False


class DavMetadata(Struct, frozen=True, array_like=True, gc=False):
    """The WebDAV metadata of a version of a file or folder. Later releases may append fields."""

    stored: int
    """The Unix time at which the version was stored."""
    properties: tuple[tuple[str, str], ...] = ()
    """The name and the XML of each property that a client has set."""
    name_form: bytes | None = None
    """The file's name as the client sent it, if the stored path uses another Unicode form; otherwise empty.

    None if the version was stored by a release that did not record this.
    """


class Labels(Struct, frozen=True, array_like=True, gc=False, tag=_TAG):
    """The metadata of a file version that was stored through S3 or WebDAV.

    Later releases may append fields. The tag is at the position where `Attributes` have their mode, which tells the two
    apart.
    """

    md5: bytes = b""
    """The MD5 of the content or, for a multipart upload, the MD5 of the parts' MD5s."""
    replaceable: bool = False
    """Whether the version was stored while versioning was off, so that the next such version replaces it."""
    checksum: Checksum | None = None
    headers: tuple[tuple[str, str], ...] = ()
    """The names and values of the HTTP headers to return with the object."""
    parts: int = 0
    """The number of parts, if the version came from a multipart upload."""
    sizes: tuple[tuple[int, int], ...] = ()
    """The sizes of a multipart upload's parts, run-length encoded as (size, count); empty if they did not fit."""
    upload: bytes = b""
    """The last bytes of the multipart upload's id."""
    may_be_private: bool = False
    renewal: tuple[bytes, bytes] | None = None
    """Keeps the S3 version id stable after the version's retention was extended; None if it never was.

    The pair is the id of the new claim (the request to keep its blocks), and the version's earlier id.
    """
    rules: FolderRules | None = None
    """The S3 bucket settings, if this entry is a top-level folder."""
    filing: DavMetadata | None = None
    """The WebDAV metadata; None unless the version was stored through WebDAV."""
    tags: Tags = ()
    part_checksums: bytes = b""
    """The checksums of a multipart upload's parts, one after the other; empty if they did not fit."""


NO_LABELS: Final = Labels(may_be_private=True)
_DECODER: Final = msgspec.msgpack.Decoder(Labels)


def labels_of(version: VersionEntry) -> Labels:
    """Return a version's S3 and WebDAV metadata; `NO_LABELS` if it has none that can be read."""
    if not (encoded := attributes_of(version)):
        return NO_LABELS
    try:
        return _DECODER.decode(encoded)
    except ValueError, RecursionError:
        return NO_LABELS


def default_retention(bucket: VersionEntry | None) -> int:
    """Return for how many seconds the entry of a top-level folder retains the new versions in it; 0 if it does not."""
    rules = None if bucket is None or SEPARATOR in bucket.key else labels_of(bucket).rules
    return 0 if rules is None else rules.retention


def end_of_retention(seconds: int, now: float) -> int:
    """Return the Unix time until which a default retention keeps a version that is stored now; 0 if there is none."""
    return int(now) + 1 + seconds if seconds else 0


def with_labels(version: VersionEntry, labels: Labels) -> VersionEntry:
    """Return the version with S3 or WebDAV metadata in place of its attributes. Raises `UsageError` if too large.

    If there is no room for the checksums of an object's parts, or then for their sizes, these are left out.
    """
    if len(encoded := _encode(labels)) <= ATTRIBUTES_SIZE_MAX:
        return describe(version, encoded)
    if labels.part_checksums:
        return with_labels(version, replace(labels, part_checksums=b""))
    if labels.sizes:
        return with_labels(version, replace(labels, sizes=()))
    raise UsageError(f"The metadata of {version.key} has more than {ATTRIBUTES_SIZE_MAX:,} bytes.")


def _encode(labels: Labels) -> bytes:
    *first, rules, filing, tags, part_checksums = astuple(labels)
    # Unused last fields are omitted, so that labels keep the encoding that their test vectors have frozen.
    added = [filing and without_added(filing, 1), tags, part_checksums]
    while added and not added[-1]:
        added.pop()
    return msgspec.msgpack.encode([_TAG, *first, rules and without_added(rules, 1 if rules.cors else 2), *added])


def check_size(headers: tuple[tuple[str, str], ...], tags: Tags) -> None:
    """Raise `UsageError` unless an object's headers and tags fit into its labels, however it is uploaded."""
    if tags and len(msgspec.msgpack.encode((headers, tags))) > _CHOSEN_SIZE_MAX:
        raise UsageError(f"The tags and the metadata of an object can have {_CHOSEN_SIZE_MAX:,} bytes together.")


def with_tags(version: VersionEntry, tags: Tags) -> VersionEntry:
    """Return the version with other tags.

    Raises `UsageError` if they are too large, and `RefusedError` if they would take the place of file attributes.
    """
    labels = labels_of(version)
    if tags == labels.tags:
        return version
    if labels is NO_LABELS and attributes_of(version):
        raise RefusedError(
            f"{version.key} is stored with its owner and permissions, and cannot also have tags. "
            "Copy it onto itself with the tagging directive REPLACE, which adds a version."
        )
    check_size(labels.headers, tags)
    tagged = replace(labels, tags=tags)
    # A file that a capsa command has stored is as before once its tags are deleted.
    return describe(version, b"") if tagged == NO_LABELS else with_labels(version, tagged)


def listed_name(version: VersionEntry) -> bytes:
    """Return a version's name within its folder, in the Unicode form in which a WebDAV client has sent it."""
    part = last_part(version.key)
    filing = labels_of(version).filing
    # A recorded name that does not match the path is outdated, because the file was renamed since.
    if filing and filing.name_form and escape_filename(filing.name_form) == part:
        return filing.name_form
    return unescape_path(part)


def with_name_form(version: VersionEntry, name_form: bytes | None) -> VersionEntry:
    """Return the version with the Unicode spelling of its name that a WebDAV client sent.

    The version is unchanged if `name_form` is None, or if it has no WebDAV metadata.
    """
    if name_form is None or (labels := labels_of(version)).filing is None:
        return version
    return with_labels(version, replace(labels, filing=replace(labels.filing, name_form=name_form)))


def stable_version_id(version: VersionEntry, labels: Labels) -> bytes:
    """Return the version id that S3 clients see, which stays the same when the retention is extended."""
    return labels.renewal[1] if labels.renewal and labels.renewal[0] == version.claim else version.id


def without_rules(version: VersionEntry) -> VersionEntry:
    """Return the version without any S3 bucket settings, which must not be copied along with a folder."""
    return describe(version, b"") if labels_of(version).rules else version
