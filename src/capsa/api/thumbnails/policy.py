"""Decide which photos this computer decodes: only the owner's own, because the decoder runs in no sandbox."""

from __future__ import annotations

from functools import cache
from importlib.util import find_spec
from typing import Final

from msgspec import Struct

from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import CurrentContents
from capsa.client.publications.reader import OthersContents
from capsa.client.thumbnails.foreign import find_foreign
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.installation import how_to_add

_HEIC_TYPES: Final = ("image/heic", "image/heif")
_FOREIGN: Final = "capsa does not decode photos that came from other members. Download the file to open it."


class Refusal(Struct, frozen=True):
    """The decision not to decode a photo for a thumbnail, for example because it came from another member."""

    hint: str
    thumbnail: Cap | None = None
    """The cap of a thumbnail to show instead, made by the member from whom the photo was copied."""


def has_heic_decoder() -> bool:
    """Whether the extra `heic` is installed."""
    return find_spec("pillow_heif") is not None


async def refusal_to_decode(catalog: CurrentContents, photo: VersionEntry, listed_in: CatalogView) -> Refusal | None:
    """Return why a photo must not go to the decoder; None if it may. Every user of a `Renderer` asks this first."""
    if isinstance(listed_in, OthersContents) and not listed_in.is_own:
        return Refusal(_FOREIGN)
    if foreign := await find_foreign(catalog, photo.digest):
        return Refusal(_FOREIGN, foreign.thumbnail)
    if catalog.gaps:
        return Refusal("Part of your catalog cannot be read, so the photo's origin is unknown. See 'capsa status'.")
    if photo.media_type in _HEIC_TYPES and not has_heic_decoder():
        return Refusal(_heic_hint())
    return None


@cache
def _heic_hint() -> str:
    return f"HEIC photos need the extra 'heic'. {how_to_add('heic')}"
