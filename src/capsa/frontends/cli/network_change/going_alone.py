"""The dialogue of `capsa leave --alone`: leave the other members, and go on backing up to this computer's targets."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Sequence
from typing import Final

from capsa.advice import advise
from capsa.api.copies.departure import hand_over, undo_leaving
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status
from capsa.api.network_change.going_alone import (
    OwnData,
    check_can_go_alone,
    find_held_for_others,
    founding_by,
    prepare_farewell,
    secure_own_data,
)
from capsa.api.results import OwnerBalance
from capsa.core.text.quantities import count_of, join, show_size
from capsa.errors import CapsaError, RefusedError
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.keys.prompts import confirm
from capsa.frontends.cli.losses import loss_as_json, paragraphs, warnings_of
from capsa.frontends.cli.network_change.move import NO_WAY_BACK, WHAT_STAYS, Move
from capsa.frontends.cli.output import Screen, safe_line, show_name
from capsa.frontends.cli.start import connect_command
from capsa.suppression import suppress_and_log

_QUESTION: Final = "Leave the network, and go on alone?"
_STAYS: Final = "This computer stays in the network."
_NO_TARGET: Final = advise("Your files are now on this computer only. Add a disk with `capsa target add DISK`.")


async def go_alone(options: Namespace, screen: Screen) -> None:
    """Move the owner into a new network without other members, once it is known what that leaves behind."""
    async with connect_command(options, keys=True, members=True) as connection:
        await check_can_go_alone(connection)
        if not options.yes:
            await _ask(connection, [WHAT_STAYS, f"The members keep no copies of your new backups. {NO_WAY_BACK}"])
        move = await Move.prepare(connection, options, screen)
        with Progress(screen, "fetch") as progress:
            own = await secure_own_data(connection, progress)
        try:
            held = await _hand_over(connection, screen, is_skipped=options.now)
            affected = [*_tell_own_data(own), *_tell_held(held, (await ask_status(connection.link)).bin_days)]
            await _ask_consent(connection, affected, options, screen)
        except BaseException:
            await _stay(connection)
            raise
        await _stay(connection)
        farewell = await prepare_farewell(connection)
    await move.carry_out(founding_by(move.keys))
    screen.say("You have left the network, and go on alone.")
    is_told = farewell is not None and await farewell.send()
    async with move.reconnect() as connection:
        fields = await move.finish(connection)
    kept = [{"owner": member.owner, "name": member.name, "size": member.kept_for} for member in held]
    screen.document(
        {"left": True, "told": int(is_told), "loss": own.loss and loss_as_json(own.loss), "held": kept, **fields}
    )
    if farewell is not None and not is_told:
        screen.note("No member was told. To them, this computer seems to be switched off.")
    if not fields["targets"]:
        screen.warn(_NO_TARGET.text)


async def _hand_over(connection: CommandContext, screen: Screen, *, is_skipped: bool) -> list[OwnerBalance]:
    """Move the other members' copies to other computers; return the members for whom that was not possible."""
    if not (held := await find_held_for_others(connection)) or is_skipped:
        return held
    screen.note("Moving the other members' copies to other computers. This can take hours.")
    try:
        async for _ in hand_over(connection):
            pass
    except RefusedError as refusal:
        screen.note(refusal.message)
        return await find_held_for_others(connection)
    return []


async def _stay(connection: CommandContext) -> None:
    """Accept copies again, so that the node goes on as before if the change of networks does not take place."""
    with suppress_and_log(CapsaError, reason="A computer that has left already cannot undo that."):
        await undo_leaving(connection)


def _tell_own_data(own: OwnData) -> list[str]:
    """Name the owner's data that only other members have, or may have."""
    if own.is_safe:
        return []
    sentences = ["Your catalog cannot be read, so it is unknown what only other members have."] * (own.loss is None)
    sentences += warnings_of(own.loss)
    if own.unchecked:
        names = join([safe_line(line.name) for line in own.unchecked])
        sentences.append(f"Some of your data is not on this computer, and {names} could not be checked for it.")
    return sentences


def _tell_held(held: Sequence[OwnerBalance], bin_days: int) -> list[str]:
    """Name the other members' data that has not moved to other computers."""
    if not held:
        return []
    shares = join([f"{show_size(member.kept_for)} for {show_name(member.name, member.owner)}" for member in held])
    return [
        f"This computer holds {shares}, perhaps the last copies. They are deleted after {count_of(bin_days, 'day')}. "
        "Until then, their owners can get them with 'capsa recover --kit KIT --from' and this data directory."
    ]


async def _ask_consent(connection: CommandContext, affected: Sequence[str], options: Namespace, screen: Screen) -> None:
    """Return only if nothing is affected, or the user accepts it. `--yes` alone does not accept it."""
    if not affected:
        return
    if not options.yes:
        await _ask(connection, affected, "Leave all the same?")
    elif options.now:
        screen.warn(" ".join(affected))
    else:
        raise RefusedError(
            " ".join([*affected, _STAYS]),
            "Try again when the members and your targets are connected, or give --now to leave all the same.",
        )


async def _ask(connection: CommandContext, sentences: Sequence[str], question: str = _QUESTION) -> None:
    await confirm(
        paragraphs([*sentences, question]),
        connection.workers,
        unasked=RefusedError("There is no terminal to ask for confirmation, so nothing was done.", "Give --yes."),
        declined=RefusedError(_STAYS),
    )
