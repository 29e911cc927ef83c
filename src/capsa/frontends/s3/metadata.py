"""Headers that are stored with an object, and those that tell of one."""

from __future__ import annotations

import re
from email.utils import formatdate
from typing import Final

from capsa.api.view.objects import id_of
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import Layer
from capsa.core.catalog.labels import FolderRules, Labels, Versioning, labels_of
from capsa.core.catalog.markers import Marker
from capsa.frontends.s3 import checksums
from capsa.frontends.s3.documents import fields, show_time
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.messages import Request

STANDARD: Final = (
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
)
MODE: Final = "COMPLIANCE"
_USER: Final = "x-amz-meta-"
_USER_SIZE_MAX: Final = 2048
_SIZE_MAX: Final = 6000
_USER_COUNT_MAX: Final = 200
_NAME: Final = re.compile(r"[a-z0-9!#$%&'*+.^_`|~-]+")
_CONTROL: Final = re.compile("[\x00-\x08\x0a-\x1f\x7f]")


def headers_to_keep(request: Request) -> tuple[tuple[str, str], ...]:
    """Return the headers that an object is stored with; the framing of chunks is no encoding of its content."""
    kept = {name: value for name, value in request.headers.items() if name in STANDARD or name.startswith(_USER)}
    if "aws-chunked" in kept.get("content-encoding", ""):
        codings = (one.strip() for one in kept.pop("content-encoding").split(","))
        if rest := ", ".join(one for one in codings if one != "aws-chunked"):
            kept["content-encoding"] = rest
    sizes = {name: len(check_header(name, value)) + len(name) for name, value in kept.items()}
    user = [size - len(_USER) for name, size in sizes.items() if name.startswith(_USER)]
    if sum(user) > _USER_SIZE_MAX or sum(sizes.values()) > _SIZE_MAX or len(user) > _USER_COUNT_MAX:
        raise S3Error("MetadataTooLarge", f"An object can have {_USER_SIZE_MAX:,} bytes of metadata.")
    return tuple(kept.items())


def check_header(name: str, value: str) -> str:
    """Return a value that is to be sent in a header: that of a link may have anything."""
    if not _NAME.fullmatch(name) or _CONTROL.search(value):
        raise S3Error("InvalidArgument", "A header has characters that HTTP does not allow.")
    return value


def etag_of(version: VersionEntry, labels: Labels | None = None) -> str:
    """Return the ETag of a version. Without an MD5 it must not look like one: programs would compare the two."""
    labels = labels or labels_of(version)
    if not labels.md5:
        return f'"blake3-{version.digest[:16].hex()}"'
    return f'"{labels.md5.hex()}-{labels.parts}"' if labels.parts else f'"{labels.md5.hex()}"'


def modified_at(layer: Layer) -> int:
    """Return when a version or a marker was made, in Unix seconds; for a file that capsa stored, its own time."""
    return max(0, layer.mtime_ns // 10**9)


def version_headers(layer: Layer | None, rules: FolderRules) -> dict[str, str]:
    """Return the headers that name a version or a marker; without versioning, S3 names no version."""
    if layer is None:
        return {}
    headers = {} if rules.versioning is Versioning.UNSET else {"x-amz-version-id": id_of(layer)}
    return {**headers, "x-amz-delete-marker": "true"} if isinstance(layer, Marker) else headers


def stored_headers(version: VersionEntry, rules: FolderRules) -> dict[str, str]:
    """Return the headers that name a new version: none unless it is to stay."""
    return version_headers(version, rules) if rules.versioning is Versioning.ENABLED else {}


def checksum_headers(labels: Labels) -> dict[str, str]:
    """Return the headers with the checksum of a whole object."""
    if (checksum := labels.checksum) is None:
        return {}
    return {
        checksums.HEADER + checksum.algorithm: checksums.show(checksum, labels.parts),
        checksums.HEADER + "type": checksums.show_type(composite=checksum.composite),
    }


def checksum_fields(labels: Labels) -> str:
    """Return the same as elements of a document."""
    if (checksum := labels.checksum) is None:
        return ""
    value = {checksums.element_name(checksum.algorithm): checksums.show(checksum, labels.parts)}
    return fields(**value, ChecksumType=checksums.show_type(composite=checksum.composite))


def object_headers(version: VersionEntry, labels: Labels) -> dict[str, str]:
    """Return the headers that tell of an object. A browser that follows a link to it never runs it."""
    headers = {
        "accept-ranges": "bytes",
        "content-security-policy": "sandbox",
        "x-content-type-options": "nosniff",
        "content-type": version.media_type,
        **dict(labels.headers),
        "etag": etag_of(version, labels),
        "last-modified": formatdate(modified_at(version), usegmt=True),
    }
    if version.retain_until:
        headers["x-amz-object-lock-mode"] = MODE
        headers["x-amz-object-lock-retain-until-date"] = show_time(version.retain_until)
    return headers
