"""Come back on a new computer: make a home from the recovery words, and take the place of the computer that is lost."""

from __future__ import annotations

import os

from msgspec.structs import replace

from capsa.api.home.create import recovering, run_in_thread
from capsa.api.home.folder import home_folder
from capsa.api.home.recovery_phrase import read_phrase
from capsa.api.members.replacement import replace_computer
from capsa.api.results import RecoveredHome
from capsa.api.schedule.backups import list_backups
from capsa.core.members.cards import parse_card_or_invite


def recover(
    phrase: str,
    card: str,
    home: str | os.PathLike[str] | None = None,
    *,
    name: str = "",
    passphrase: str | None = None,
    replaces: str = "",
) -> RecoveredHome:
    """Make a further home of an owner, from the recovery words and a contact card or an invite, with all their files.

    `name` is what others see of this computer; without one, that is its owner's. `replaces` names a lost computer, as
    for `Client.replace`; if that raises, the home stays. A repeat in the same folder asks all members again.
    """
    contact, entropy = parse_card_or_invite(card), read_phrase(phrase)

    async def come_back() -> RecoveredHome:
        async with recovering(home_folder(home), entropy, contact, name=name, passphrase=passphrase) as (
            connection,
            found,
        ):
            replaced = (await replace_computer(connection, replaces)).node if replaces else ""
            return replace(found, replaced=replaced, backups=await list_backups(connection))

    return run_in_thread(come_back())
