"""Control messages about packs: whether their format may be used, and the deduplication index of their pieces."""

from __future__ import annotations

from typing import Annotated, TypeAlias

from msgspec import Meta

from capsa.core.messages import LIST_MAX, Count, Done, Message, Request

PIECE_NAME_SIZE = 16
_Names: TypeAlias = Annotated[tuple[Annotated[bytes, Meta(max_length=PIECE_NAME_SIZE)], ...], Meta(max_length=LIST_MAX)]
_Values: TypeAlias = Annotated[tuple[Annotated[bytes, Meta(max_length=200)], ...], Meta(max_length=LIST_MAX)]


class CheckFormats(Request["AllowedFormats"], frozen=True, array_like=True):
    """Ask whether the node's settings allow packs and compact catalog pages."""

    code = 195


class AllowedFormats(Message, frozen=True, array_like=True):
    """Whether packs and compact catalog pages may be used."""

    code = 196
    for_owner: bool = False
    for_members: bool = False
    """The same as `for_owner`. Only a command of the previous release tells the two apart."""


class FindPieces(Request["PiecesFound"], frozen=True, array_like=True):
    """Ask the local deduplication index where the blobs with these keyed hashes are."""

    code = 197
    names: _Names


class PiecesFound(Message, frozen=True, array_like=True):
    """The reply to `FindPieces`: the encrypted index value for each requested hash, or empty bytes if it is unknown."""

    code = 198
    values: _Values


class NotePieces(Request[Done], frozen=True, array_like=True):
    """Add or replace entries in the deduplication index, as far as disk space allows."""

    code = 199
    names: _Names
    values: _Values


class ForgetPieces(Request[Done], frozen=True, array_like=True):
    """Clear the deduplication index if it has more than `rows_max` rows."""

    code = 202
    rows_max: Count
