"""S3 object metadata: the request headers that are stored with an object, and the response headers that describe it."""

from __future__ import annotations

import re
from typing import Final
from wsgiref.handlers import format_date_time

from capsa.api.view.objects import id_of
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import HistoryItem
from capsa.core.catalog.labels import Checksum, FolderRules, Labels, Versioning, labels_of
from capsa.core.catalog.removals import Marker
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
ENCRYPTION: Final = "AES256"
"""S3's name for encryption with AES-256 under keys that the server manages, which capsa applies to every object."""
ENCRYPTION_HEADERS: Final = {"x-amz-server-side-encryption": ENCRYPTION}
_USER: Final = "x-amz-meta-"
_USER_SIZE_MAX: Final = 2048
_SIZE_MAX: Final = 6000
_USER_COUNT_MAX: Final = 200
_NAME: Final = re.compile(r"[a-z0-9!#$%&'*+.^_`|~-]+")
_CONTROL: Final = re.compile("[\x00-\x08\x0a-\x1f\x7f]")


def headers_to_keep(request: Request) -> tuple[tuple[str, str], ...]:
    """Return the request headers to store as an object's metadata. `aws-chunked` is removed from `Content-Encoding`."""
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
    """Check that a header has only characters that HTTP allows, and return its value.

    A value that comes from the query of a presigned URL could contain any character.
    """
    if not _NAME.fullmatch(name) or _CONTROL.search(value):
        raise S3Error("InvalidArgument", "A header has characters that HTTP does not allow.")
    return value


def etag_of(version: VersionEntry, labels: Labels | None = None) -> str:
    """Return the ETag of an object version, which is based on its MD5 if that is known.

    Any other ETag must not look like an MD5, because clients would compare it with the MD5 of the content.
    """
    labels = labels or labels_of(version)
    if not labels.md5:
        return f'"blake3-{version.digest[:16].hex()}"'
    return f'"{labels.md5.hex()}-{labels.parts}"' if labels.parts else f'"{labels.md5.hex()}"'


def modified_at(layer: HistoryItem) -> int:
    """Return the `Last-Modified` time of a version or a delete marker, in Unix seconds.

    This is the time of the S3 request that created it, or the modification time of a file that capsa stored itself.
    """
    return max(0, layer.mtime_ns // 10**9)


def version_headers(layer: HistoryItem | None, rules: FolderRules) -> dict[str, str]:
    """Return the `x-amz-version-id` and `x-amz-delete-marker` headers. Unversioned buckets get no version id."""
    if layer is None:
        return {}
    headers = {} if rules.versioning is Versioning.UNSET else {"x-amz-version-id": id_of(layer)}
    return {**headers, "x-amz-delete-marker": "true"} if isinstance(layer, Marker) else headers


def stored_headers(version: VersionEntry, rules: FolderRules) -> dict[str, str]:
    """Return the headers for a newly stored object: its encryption, and its version id if versioning is enabled."""
    return ENCRYPTION_HEADERS | (version_headers(version, rules) if rules.versioning is Versioning.ENABLED else {})


def checksum_headers(labels: Labels, of_part: Checksum | None = None) -> dict[str, str]:
    """Return the headers with the checksum of a whole object, or with the given checksum of one of its parts."""
    if (checksum := labels.checksum) is None:
        return {}
    return {
        checksums.HEADER + checksum.algorithm: checksums.show(of_part or checksum, labels.parts),
        checksums.HEADER + "type": checksums.show_type(composite=checksum.composite),
    }


def checksum_fields(labels: Labels) -> str:
    """Return the XML elements with an object's checksum and its type; empty if the object has no checksum."""
    if (checksum := labels.checksum) is None:
        return ""
    value = {checksums.element_name(checksum.algorithm): checksums.show(checksum, labels.parts)}
    return fields(**value, ChecksumType=checksums.show_type(composite=checksum.composite))


def object_headers(version: VersionEntry, labels: Labels) -> dict[str, str]:
    """Return the response headers for reading an object, including those that stop a browser from running it."""
    headers = {
        "accept-ranges": "bytes",
        "content-security-policy": "sandbox",
        "x-content-type-options": "nosniff",
        "content-type": version.media_type,
        **dict(labels.headers),
        **ENCRYPTION_HEADERS,
        "etag": etag_of(version, labels),
        "last-modified": format_date_time(modified_at(version)),
    }
    if labels.tags:
        headers["x-amz-tagging-count"] = str(len(labels.tags))
    if version.retain_until:
        headers["x-amz-object-lock-mode"] = MODE
        headers["x-amz-object-lock-retain-until-date"] = show_time(version.retain_until)
    return headers
