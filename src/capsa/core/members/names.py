"""Resolve a typed name or id to a member or a computer. Anybody may choose any name, so a name may fit several."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from capsa.core.ids import format_id
from capsa.errors import UsageError

ID_SHOWN: Final = 12
"""The length of an abbreviated id, as `capsa peers` prints it and as commands accept it."""


class Named(Struct, frozen=True):
    """A member or a computer that a typed word may refer to."""

    id: bytes
    name: str
    owner: bytes
    """The id of the computer's owner. For a member, it equals `id`."""
    detail: str = ""
    """What tells it from others of its name, such as `invited by Ben`."""

    @property
    def is_member(self) -> bool:
        return self.id == self.owner


def is_id_prefix(word: str, identifier: bytes) -> bool:
    """Whether a word is an id, or its beginning with at least `ID_SHOWN` characters."""
    wanted = word.strip().casefold()
    return len(wanted) >= ID_SHOWN and format_id(identifier).startswith(wanted)


def find_named(word: str, known: Sequence[Named]) -> list[Named]:
    """Return all members and computers whose name or id a word fits, ignoring case."""
    wanted = word.strip().casefold()
    # A full id takes precedence, even if somebody else has chosen that id as their name.
    if exact := [one for one in known if format_id(one.id) == wanted]:
        return exact
    return [one for one in known if wanted and (one.name.casefold() == wanted or is_id_prefix(word, one.id))]


def check_one_member(word: str, found: Sequence[Named]) -> None:
    """Raise `UsageError` unless all matches of a word are one member, or computers of that member."""
    if len({one.owner for one in found}) > 1:
        # A computer has its owner's name by default, so it would only repeat the member.
        members = {one.id for one in found if one.is_member}
        raise ambiguous_name(word, (one for one in found if one.is_member or one.owner not in members))


def check_one_computer(word: str, found: Sequence[Named]) -> None:
    """Raise `UsageError` if several computers are among the matches of a word."""
    if len(computers := [one for one in found if not one.is_member]) > 1:
        raise ambiguous_name(word, computers)


def ambiguous_name(word: str, found: Iterable[Named]) -> UsageError:
    """Return the error for a word that fits several members or computers. Its hint lists their ids."""
    meanings = []
    for one in found:
        # If the word is an abbreviated id, the abbreviation would be refused again.
        shown = format_id(one.id) if is_id_prefix(word, one.id) else format_id(one.id)[:ID_SHOWN]
        what = f"the {'member' if one.is_member else 'computer'} {one.name}".strip()
        meanings.append(f"{shown} ({', '.join(filter(None, (what, one.detail)))})")
    return UsageError(
        f"{word!r} matches several members or computers.",
        f"Give the id of the one that you mean: {', '.join(meanings)}.",
    )
