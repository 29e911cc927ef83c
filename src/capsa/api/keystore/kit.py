"""The recovery kit of a home's owner, and whether its words were tried.

recovery.tried   since when it is known that the owner has the recovery words at hand
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Final

from capsa.api.home.connection import HomeConnection
from capsa.api.home.recovery_phrase import phrase_of
from capsa.api.keystore.unlock import Unlocker
from capsa.api.members.network import make_contact_card
from capsa.client.members import read_roster
from capsa.core.keystore.kit import Kit
from capsa.core.text.times import rfc3339
from capsa.errors import UnknownKindError
from capsa.runtime import Clock
from capsa.stores.ownership import write_file

_TRIED_FILE: Final = "recovery.tried"


async def make_kit(connection: HomeConnection, unlocker: Unlocker) -> Kit:
    """Return the kit of the home's owner, with the contact card as it is now."""
    home = connection.home
    entropy, card = await unlocker.reveal(home, connection.link), await make_contact_card(connection)
    name = home.name
    with suppress(UnknownKindError):  # the running node may be older than this program
        # A recovered computer's home has a name of its own.
        name = (await read_roster(connection.link, home.network)).name_of(home.owner) or name
    return Kit(
        owner=home.owner,
        name=name,
        network=card.founding.name,
        made=rfc3339(connection.clock.now()).partition("T")[0],
        words=tuple(phrase_of(entropy).split()),
        card=card,
    )


def are_words_of(kit: Kit, typed: Mapping[int, str]) -> bool:
    """Whether these are recovery words, each at its place, counted from 1."""
    places = range(1, len(kit.words) + 1)
    return bool(typed) and all(
        place in places and kit.words[place - 1] == word.strip().lower() for place, word in typed.items()
    )


def note_tried(root: Path, clock: Clock) -> None:
    """Remember that the owner has the words."""
    write_file(root / _TRIED_FILE, rfc3339(clock.now()).encode())


def tried_at(root: Path) -> datetime | None:
    """Return when the owner has shown to have the words; None if never."""
    with suppress(OSError, ValueError):
        return datetime.fromisoformat((root / _TRIED_FILE).read_text())
    return None
