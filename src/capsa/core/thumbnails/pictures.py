"""Decide which files are photos, and validate and encrypt their thumbnails (docs/specifications/format.md)."""

from __future__ import annotations

from typing import Final

from capsa.core.catalog.entries import VersionEntry
from capsa.core.encryption import unseal
from capsa.core.files.pages import Kind, parse_root
from capsa.core.files.tree import Metadata, SealedPage, inline_root, seal_page
from capsa.core.ids import Buffer
from capsa.core.keys import Label
from capsa.errors import FormatError

MEDIA_TYPE: Final = "image/webp"
PHOTO_TYPES: Final = frozenset(
    f"image/{one}" for one in ("avif", "bmp", "gif", "heic", "heif", "jpeg", "png", "tiff", "webp")
)
PHOTO_SIZE_MAX: Final = 128 * 1024 * 1024
SIZE_MAX: Final = 64 * 1024
SIDE_MAX: Final = 1024
"""The maximum width and height in pixels of a thumbnail that readers accept. Writers make smaller ones."""
_HEADER_SIZE: Final = 30
_START_CODE: Final = b"\x9d\x01\x2a"


def is_photo(version: VersionEntry) -> bool:
    """Whether a version is an image of a type and size for which a thumbnail can be attempted."""
    return version.media_type in PHOTO_TYPES and version.kind is Kind.FILE and 0 < version.size <= PHOTO_SIZE_MAX


def check_thumbnail(picture: bytes) -> bytes:
    """Return the picture if it is one small lossy WebP frame and nothing else (RFC 9649, 2.5); else `FormatError`."""
    if _HEADER_SIZE <= (size := len(picture)) <= SIZE_MAX:
        container = b"RIFF%bWEBPVP8 %b" % ((size - 8).to_bytes(4, "little"), (size - 20).to_bytes(4, "little"))
        sides = [int.from_bytes(picture[at : at + 2], "little") for at in (26, 28)]
        if (
            picture.startswith(container)
            and picture[23:26] == _START_CODE
            and all(0 < one <= SIDE_MAX for one in sides)
        ):
            return picture
    raise FormatError("A thumbnail is not a small WebP picture.")


def seal_thumbnail(secret: bytes, picture: bytes) -> SealedPage:
    """Encrypt a thumbnail as a file of one block, without the photo's name or time."""
    return seal_page(secret, inline_root(Metadata("thumbnail", MEDIA_TYPE, 0, 0o600), picture))


def open_thumbnail(key: bytes, block: Buffer) -> bytes:
    """Decrypt and validate a thumbnail, which another member may have written. Raises `IntegrityError`."""
    return check_thumbnail(parse_root(unseal(key, Label.SEAL_PAGE, block)).inline)
