"""Recover on a new computer: create a data directory from the recovery words, and replace the lost computer."""

from __future__ import annotations

import os
from pathlib import Path

from msgspec.structs import replace

from capsa.advice import Advice, at_terminal
from capsa.api.backup.jobs.listing import list_backups
from capsa.api.catalog.gaps import OnIncomplete
from capsa.api.home.create import RecoverySource, is_home_of, recovering, run_in_thread
from capsa.api.home.folder import DataDirectory, home_folder
from capsa.api.home.recovery_phrase import read_phrase
from capsa.api.keystore.new_passphrase import does_unlock, set_passphrase
from capsa.api.members.replacement import replace_computer
from capsa.api.results import RecoveredHome
from capsa.api.targets.addresses import BucketArguments, parse_address
from capsa.api.targets.other_stores import find_other_store
from capsa.api.targets.recovery import IF_DESCRIPTOR_IS_LOST, find_target_source
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.keys import OwnerKeys
from capsa.core.members.cards import ContactCard, parse_card_or_invite
from capsa.errors import IncompleteError, NotFoundError, RefusedError


def recover(
    phrase: str,
    card: str = "",
    home: str | os.PathLike[str] | None = None,
    *,
    name: str = "",
    passphrase: str | None = None,
    replaces: str = "",
    source: str | os.PathLike[str] | None = None,
    service: BucketArguments | None = None,
    on_incomplete: OnIncomplete = None,
) -> RecoveredHome:
    """Create a data directory with access to all your files, from the recovery words and a card or an invite.

    `name` is this computer's name in the network, by default its host name. `replaces` names a lost computer, as for
    `Client.replace`. If the replacement fails, the new data directory is kept.

    Repeating the call in the same folder asks all members again. In that case, a `passphrase` that does not unlock the
    keys becomes the new passphrase, and a damaged keystore is rewritten.

    If `source` is given, no member needs to be online. It is the location of a target, which needs no card, or of
    another node's data directory or prefix in a bucket. `service` has the options for connecting to a bucket.

    If a catalog or a file is known to be missing, everything else is recovered, and then `IncompleteError` is raised.
    The data directory is kept, and can be used. If `on_incomplete` is given, it is called with the error instead, and
    the result says what is missing.
    """
    contact, entropy = parse_card_or_invite(card) if card or source is None else None, read_phrase(phrase)

    async def come_back() -> RecoveredHome:
        store, known = (None, contact) if source is None else await find_source(source, service or {}, entropy, contact)
        assert known is not None
        changes = await _recover_keystore(home_folder(home), entropy, known, passphrase)
        recovery = recovering(home_folder(home), entropy, known, name=name, passphrase=passphrase, source=store)
        async with recovery as (connection, found):
            done = await replace_computer(connection, replaces) if replaces else None
            advice = (*found.advice, *changes)
            warnings = tuple(one.text for one in advice)
            recovered = replace(found, warnings=warnings, advice=advice, backups=await list_backups(connection))
            return replace(recovered, replaced=done.node, notes=done.notes) if done else recovered

    recovered = run_in_thread(come_back())
    if not recovered.complete:
        error = IncompleteError(
            " ".join(["The recovery is incomplete.", *recovered.warnings]),
            f"Everything else was recovered into {recovered.home}. To accept that, give `on_incomplete`.",
        )
        if on_incomplete is None:
            raise error
        on_incomplete(error)
    return recovered


async def _recover_keystore(root: Path, entropy: bytes, card: ContactCard, passphrase: str | None) -> list[Advice]:
    """Make the keys of the owner's existing data directory usable with a passphrase; return warnings."""
    if not is_home_of(root, OwnerKeys.from_entropy(entropy), card):
        return []
    home = DataDirectory.open(root)
    before = home.intact_keystore()
    if before is not None and (passphrase is None or await does_unlock(home, passphrase)):
        return []
    change = "The given passphrase replaces the old one."
    if passphrase is None:
        change = "The keystore was damaged or missing. The new one has no passphrase."
    return [change + await set_passphrase(home, before, entropy, passphrase)]


async def find_source(
    place: str | os.PathLike[str],
    service: BucketArguments,
    entropy: bytes,
    card: ContactCard | None,
    progress: Progress = ignore_progress,
) -> tuple[RecoverySource, ContactCard]:
    """Open the target or node store from which to recover, and return it with its network's contact card.

    A given card is preferred to the card in the store, because it may be newer.
    """
    address = await parse_address(place, service)
    keys = OwnerKeys.from_entropy(entropy)
    if (target := await find_target_source(address, keys, progress, last_name=Path(place).name)) is None:
        if not address.kind.holds_node_stores:
            raise NotFoundError(
                f"There is no target in {place}.",
                f"Give the folder that has the folder capsa-target. {IF_DESCRIPTOR_IS_LOST}",
            )
        if other := await find_other_store(address, card, progress):
            return other, other.card
        raise NotFoundError(
            f"There is no target in {place}, and no store of a node.",
            "Give the folder that has the folder capsa-target in it, a data directory, or a bucket node's prefix. "
            + IF_DESCRIPTOR_IS_LOST,
        )
    # A kit that was printed before the owner changed networks still has the right words.
    if card is None or card.network in target.former_networks:
        return target, target.card
    if card.network != target.card.network:
        raise RefusedError(
            "The card and the target belong to different networks.",
            "Leave out the card. If you changed networks after this target's last update, the members may have newer "
            "backups: to get those, recover with the card alone."
            + at_terminal("To get blocks that only this target has, run `capsa target add DISK`."),
        )
    return target, card
