"""Make the recovery kit, and track whether the owner has confirmed the recovery words.

In the data directory, `recovery.tried` records when the owner typed the words correctly, and `kit.card` is the contact
card of the last printed kit.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Final

from capsa.advice import Hint, advise
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import SHOWN, WORDS_FILE, DataDirectory, read_note
from capsa.api.home.recovery_phrase import phrase_of, read_phrase
from capsa.api.keystore.unlock import Unlocker
from capsa.api.members.network import make_contact_card
from capsa.api.members.rotation import newest_secret
from capsa.client.members import read_roster
from capsa.core.control.status import Probe
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.kit import Kit
from capsa.core.members.cards import format_card, parse_card
from capsa.core.text.times import rfc3339
from capsa.errors import UsageError
from capsa.runtime import Clock, Lane, in_parallel
from capsa.stores.ownership import write_file

_USE_OWN_WORDS: Final = "Nothing was changed. Use the words with which capsa was set up on this computer."
_TRIED_FILE: Final = "recovery.tried"
_CARD_FILE: Final = "kit.card"


async def make_kit(connection: CommandContext, unlocker: Unlocker, *, to_print: bool = True) -> Kit:
    """Return the recovery kit, with the recovery words and the current contact card.

    If `to_print` is set, the card is saved so that drills can test it later.
    """
    home = connection.home
    entropy, card = await unlocker.reveal(home, connection.link), await make_contact_card(connection)
    # After a recovery, the data directory has the computer's name, so the owner's name comes from the roster.
    name = (await read_roster(connection.link, home.network)).given_name(home.owner) or home.name
    kit = Kit(
        owner=home.owner,
        name=name,
        network=card.founding.name,
        made=rfc3339(connection.clock.now()).partition("T")[0],
        words=tuple(phrase_of(entropy).split()),
        card=card,
    )
    if to_print:
        printed = format_card(kit.printed).encode()
        # A failed write must not withhold the kit, which is needed most when the disk is failing.
        with suppress(OSError):
            await connection.workers.run(Lane.DISK, write_file, home.root / _CARD_FILE, printed)
    return kit


async def try_printed_card(connection: CommandContext) -> str:
    """Test the contact card of the last printed kit: `reachable`, `unreachable`, `outdated` or `unknown`."""
    noted = await connection.workers.run(Lane.DISK, read_note, connection.home.root, _CARD_FILE)
    try:
        card = parse_card(noted.decode(errors="replace"))
    except UsageError:
        return "unknown"
    if card.secret != await newest_secret(connection):
        return "outdated"
    others = [member for member in card.members if member.node != connection.home.node]
    probes = [Probe(address, member.node) for member in others for address in member.addresses]
    found = await in_parallel(connection.link.ask, probes)
    return "reachable" if any(one.outcome == "expected" for one in found) else "unreachable"


def read_own_words(home: DataDirectory, text: str, hint: Hint = _USE_OWN_WORDS) -> bytes:
    """Return the owner's master secret from a text with the recovery words, such as a recovery kit.

    Raises `UsageError` if the words are mistyped. For the words of another owner, that error has the given `hint`.
    """
    entropy = read_phrase(text)
    if OwnerKeys.from_entropy(entropy).owner != home.owner:
        raise UsageError("These recovery words belong to another owner.", hint)
    return entropy


def check_words(home: DataDirectory, text: str, clock: Clock) -> None:
    """Verify typed recovery words, and record the success. Raises `UsageError` if they are not the owner's."""
    read_own_words(home, text, advise("Print your own with `capsa kit`."))
    with suppress(OSError):
        note_tried(home.root, clock)


def are_words_of(kit: Kit, typed: Mapping[int, str]) -> bool:
    """Whether some typed words match the kit's recovery words. `typed` maps positions, from 1, to words."""
    places = range(1, len(kit.words) + 1)
    return bool(typed) and all(
        place in places and kit.words[place - 1] == word.strip().lower() for place, word in typed.items()
    )


def note_tried(root: Path, clock: Clock) -> None:
    """Record that the owner has just confirmed the recovery words."""
    write_file(root / _TRIED_FILE, rfc3339(clock.now()).encode())


def were_words_shown(root: Path) -> bool | None:
    """Whether the recovery words were shown or typed on this computer; None if an earlier release kept no record."""
    noted = read_note(root, WORDS_FILE)
    if noted == SHOWN or tried_at(root) is not None:
        return True
    # The record says that the words were not shown, or it is unreadable and may have said so.
    if os.path.lexists(root / WORDS_FILE):
        return False
    # Earlier releases did not write that record, but they saved the card of each printed kit.
    return True if read_note(root, _CARD_FILE) else None


def tried_at(root: Path) -> datetime | None:
    """Return when the owner last confirmed the recovery words; None if never."""
    with suppress(OSError, ValueError):
        return datetime.fromisoformat((root / _TRIED_FILE).read_text())
    return None
