"""Detect the media type of a file by its name or its first bytes, and give the file extension for a type."""

from __future__ import annotations

import mimetypes
import re
import struct
from collections import defaultdict
from functools import cache, lru_cache
from pathlib import PurePath
from typing import Final

from capsa.client.files.disk_paths import name_of
from capsa.core.catalog.entries import Entry, VersionEntry
from capsa.core.files.names import last_part
from capsa.core.files.pages import MEDIA_TYPE_SNAPSHOT, Root, check_media_type, name_on_page
from capsa.core.thumbnails.pictures import PHOTO_TYPES, is_photo
from capsa.errors import FormatError

DEFAULT_MEDIA_TYPE: Final = "application/octet-stream"
HEAD_SIZE: Final = 8192
"""The number of bytes at the start of a file from which its media type is detected."""

_COMPRESSED: Final = {
    "gzip": "application/gzip",
    "bzip2": "application/x-bzip2",
    "xz": "application/x-xz",
    "compress": "application/x-compress",
    "br": "application/x-brotli",
}
_PREFERRED: Final = {"application/x-gzip": "application/gzip", "image/x-ms-bmp": "image/bmp"}
_CONFIDENCE_MIN: Final = 0.2
# Text needs a stronger match, because it may happen to begin with the two-letter magic number of a binary format.
_CONFIDENCE_MIN_TEXT: Final = 0.4
_BEGINNING_SIZE: Final = 4
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b\x0e-\x1a\x1c-\x1f]")

_ZIP_HEADER: Final = b"PK\x03\x04"
_OFFICE: Final = "application/vnd.openxmlformats-officedocument."
_OFFICE_FOLDERS: Final = {
    b"word/": _OFFICE + "wordprocessingml.document",
    b"xl/": _OFFICE + "spreadsheetml.sheet",
    b"ppt/": _OFFICE + "presentationml.presentation",
}


def media_type_of(name: str, head: bytes) -> str:
    """Return the media type of a file called `name` that begins with `head`; never fails."""
    head = head[:HEAD_SIZE]
    return _by_name(name) or _by_content(head) or DEFAULT_MEDIA_TYPE


def media_type_after(old_name: str, name: str, media_type: str) -> str:
    """Return the media type of a file that is renamed: that of its new extension, if this is another known one."""
    by_name = _by_name(name)
    return by_name if by_name is not None and by_name != _by_name(old_name) else media_type


def concerns_photo(entry: Entry) -> bool:
    """Whether an entry adds a photo or, going by its name, removes one."""
    return is_photo(entry) if isinstance(entry, VersionEntry) else _by_name(last_part(entry.key)) in PHOTO_TYPES


def extension_of(media_type: str) -> str:
    """Return the usual extension of a media type with its dot, or nothing if it has none."""
    if media_type == DEFAULT_MEDIA_TYPE:
        return ""
    return mimetypes.guess_extension(media_type, strict=False) or ""


def own_name(root: Root, path: str = "") -> str:
    """Return the local file name for a stored file, adding the extension of its media type if the name has none.

    Text and plain data keep a bare name, such as `Makefile` and `LICENSE`. `root` is the file's root page, which has
    its name and type. The stored `path` supplies the full name if that page has a truncated one.
    """
    name = last_part(path)
    name = name_of(name if name_on_page(name) == root.name else root.name)
    if PurePath(name).suffix or root.media_type.startswith("text/"):
        return name
    return name + extension_of(root.media_type)


def _valid(media_type: str | None) -> str | None:
    if not media_type:
        return None
    lower = media_type.lower()
    lower = _PREFERRED.get(lower, lower)
    try:
        check_media_type(lower)
    except FormatError:
        return None
    # No ordinary file may get the media type of snapshot records, because listings would hide it.
    return None if lower == MEDIA_TYPE_SNAPSHOT else lower


def _by_name(name: str) -> str | None:
    """Guess a media type from the last two extensions of a name, so that most files share a cached result."""
    # The leading dot of a hidden file does not begin an extension.
    if name.startswith("."):
        return _by_extensions(name)
    return _by_extensions(".".join(["name", *name.rsplit(".", 2)[1:]]))


@lru_cache
def _by_extensions(name: str) -> str | None:
    # With `./`, the beginning of a name is not taken for a URL's scheme.
    media_type, compression = mimetypes.guess_type("./" + name, strict=False)
    if compression is not None:
        return _COMPRESSED.get(compression)
    return _valid(media_type)


def _by_content(head: bytes) -> str | None:
    if not head:
        return None
    if head.startswith(_ZIP_HEADER):
        return _by_zip(head)
    text = _is_text(head)
    return _by_magic(head, _CONFIDENCE_MIN_TEXT if text else _CONFIDENCE_MIN) or ("text/plain" if text else None)


def _by_magic(head: bytes, confidence_min: float) -> str | None:
    # This is imported late, because it is slow to import and seldom needed.
    import puremagic

    if not any(head[place] in beginnings for place, beginnings in _signatures()):
        return None
    try:
        matches = puremagic.magic_string(head)
    except puremagic.PureError, ValueError, LookupError, ArithmeticError, struct.error:
        return None
    for match in matches:
        media_type = _valid(match.mime_type)
        if media_type is not None and match.confidence >= confidence_min:
            return media_type
    return None


@cache
def _signatures() -> list[tuple[slice, set[bytes]]]:
    """Return the first bytes of all known magic numbers by offset, as a quick filter before calling puremagic.

    The filter needs some 70 look-ups, whereas puremagic compares 1,400 rows.
    """
    from puremagic.main import magic_footer_array, magic_header_array

    places: defaultdict[tuple[int, int], set[bytes]] = defaultdict(set)
    for row in (*magic_header_array, *magic_footer_array):
        beginning = row.byte_match[:_BEGINNING_SIZE]
        places[row.offset, row.offset + len(beginning)].add(beginning)
    return [(slice(start, stop or None), beginnings) for (start, stop), beginnings in places.items()]


def _by_zip(head: bytes) -> str:
    """Return the media type of a ZIP file, which may be an EPUB, OpenDocument or Office document.

    puremagic is not used, because it reports every ZIP file as a Word document.
    """
    # In EPUB and OpenDocument files, the first member is uncompressed and contains the media type.
    if head[30:38] == b"mimetype":
        size = int.from_bytes(head[22:26], "little")
        start = 38 + int.from_bytes(head[28:30], "little")
        return _valid(head[start : start + size].decode("ascii", "replace")) or "application/zip"
    if b"[Content_Types].xml" in head:
        for folder, media_type in _OFFICE_FOLDERS.items():
            if folder in head:
                return media_type
    return "application/zip"


def _is_text(head: bytes) -> bool:
    try:
        text = head.decode("utf-8")
    except UnicodeDecodeError as error:
        if len(head) < HEAD_SIZE or error.start < HEAD_SIZE - 3:
            return False
        # The error is only a multi-byte character that was cut off at `HEAD_SIZE`.
        text = head[: error.start].decode("utf-8")
    return not _CONTROL.search(text)
