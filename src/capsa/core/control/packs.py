"""Messages between a command and its node about packs: whether they may be written, and the index of their pieces."""

from __future__ import annotations

from typing import Annotated, TypeAlias

from msgspec import Meta

from capsa.core.messages import LIST_MAX, Count, Message

PIECE_NAME_SIZE = 16
_Names: TypeAlias = Annotated[tuple[Annotated[bytes, Meta(max_length=PIECE_NAME_SIZE)], ...], Meta(max_length=LIST_MAX)]
_Values: TypeAlias = Annotated[tuple[Annotated[bytes, Meta(max_length=200)], ...], Meta(max_length=LIST_MAX)]


class TellForms(Message, frozen=True, array_like=True):
    """Ask for whom packs and compact pages may be written. The reply is `AllowedFormats`."""

    code = 195


class AllowedFormats(Message, frozen=True, array_like=True):
    """Whether they may be written for the owner's computers, and for all members."""

    code = 196
    for_owner: bool = False
    for_members: bool = False


class FindPieces(Message, frozen=True, array_like=True):
    """Look up keyed hashes in the home's index of pieces. The reply is `PiecesFound`."""

    code = 197
    names: _Names


class PiecesFound(Message, frozen=True, array_like=True):
    """The sealed value of each name; nothing for one that is not there."""

    code = 198
    values: _Values


class NotePieces(Message, frozen=True, array_like=True):
    """Keep values in the index, in place of earlier ones, as far as the disk allows. The reply is `Done`."""

    code = 199
    names: _Names
    values: _Values


class ForgetPieces(Message, frozen=True, array_like=True):
    """Empty the index if it has more than so many rows. The reply is `Done`."""

    code = 202
    rows_max: Count
