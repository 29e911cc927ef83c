"""The dialogue of `capsa leave --alone`: leave the other members, and go on backing up to this computer's targets."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from capsa.advice import Advice, advise
from capsa.api.copies.departure import hand_over, undo_leaving
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_status
from capsa.api.network_change.change import PreparedChange, change_network
from capsa.api.network_change.going_alone import (
    Farewell,
    OwnData,
    can_hand_over,
    check_can_go_alone,
    find_held_for_others,
    founding_by,
    prepare_farewell,
    secure_own_data,
)
from capsa.api.results import OwnerBalance
from capsa.core.text.quantities import count_of, join, show_size
from capsa.errors import CapsaError, ChangedError, RefusedError
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.keys.prompts import confirm
from capsa.frontends.cli.losses import loss_as_json, paragraphs, warnings_of
from capsa.frontends.cli.network_change.move import NEW_KIT, WHAT_ENDS, WHAT_STAYS, finish, prepare, reconnect
from capsa.frontends.cli.output import Screen, safe_line, show_name
from capsa.frontends.cli.start import connect_command
from capsa.suppression import suppress_and_log

_CHECKS_MAX: Final = 4
_QUESTION: Final = "Leave the network, and go on alone?"
_STAYS: Final = "This computer stays in the network."
_LOSS_IS_UNKNOWN: Final = "Your data could not be checked, so it is unknown what only other members have."
_NO_TARGET: Final = advise("Your files are now on this computer only. Add a disk with `capsa target add DISK`.")


@dataclass(frozen=True, slots=True)
class _Plan:
    """A departure to which the user has agreed."""

    change: PreparedChange
    own: OwnData
    held: Sequence[OwnerBalance]
    """The members whose copies have not moved to other computers."""
    affected: Sequence[str]
    """The sentences that name what may be lost."""
    farewell: Farewell | None


async def go_alone(options: Namespace, screen: Screen) -> None:
    """Move the owner into a new network without other members, once it is known what that leaves behind."""
    async with connect_command(options, keys=True, members=True) as connection:
        await check_can_go_alone(connection)
        if not options.yes:
            await _ask(connection, [WHAT_STAYS, f"The members keep no copies of your new backups. {WHAT_ENDS}"])
        plan = await _make_plan(connection, options, screen, accepted=())
    keys = plan.change.keys
    # A backup that runs meanwhile outdates the check of the owner's data, which is then made again.
    for checks_left in reversed(range(_CHECKS_MAX)):
        try:
            await change_network(plan.change, founding_by(keys), checked=plan.own.checked)
            break
        except ChangedError:
            if not checks_left:
                raise
        async with reconnect(options, keys) as connection:
            plan = await _make_plan(connection, options, screen, accepted=plan.affected)
    screen.say(f"You have left the network, and go on alone. {NEW_KIT.text}")
    is_told = plan.farewell is not None and await plan.farewell.send()
    async with reconnect(options, keys) as connection:
        fields = await finish(connection, screen)
    held = [{"owner": member.owner, "name": member.name, "size": member.kept_for} for member in plan.held]
    loss = plan.own.loss and loss_as_json(plan.own.loss)
    screen.document({"left": True, "told": int(is_told), "loss": loss, "held": held, **fields})
    if plan.farewell is not None and not is_told:
        screen.note("No member was told. To them, this computer seems to be switched off.")
    if not fields["targets"]:
        screen.warn(_NO_TARGET.text)


async def _make_plan(
    connection: CommandContext, options: Namespace, screen: Screen, *, accepted: Collection[str]
) -> _Plan:
    """Secure all data as far as possible, and get the user's consent to the rest, unless it was `accepted` before."""
    change = await prepare(connection, screen)
    try:
        held = await _hand_over(connection, screen, is_skipped=options.now)
        # The owner's data is checked last, because the hand-over can take hours.
        with Progress(screen, "fetch") as progress:
            own = await secure_own_data(connection, progress)
        bin_days = (await ask_status(connection.link)).bin_days
        affected = [*_describe_own_data(own), *_describe_held(held, bin_days, connection.home.root)]
        await _ask_consent(connection, [one for one in affected if one not in accepted], options, screen)
    finally:
        await _accept_copies_again(connection)
    return _Plan(change, own, held, affected, await prepare_farewell(connection))


async def _hand_over(connection: CommandContext, screen: Screen, *, is_skipped: bool) -> list[OwnerBalance]:
    """Move the other members' copies to other computers; return the members for whom that was not possible."""
    held = await find_held_for_others(connection)
    if is_skipped or not await can_hand_over(connection, held):
        return held
    screen.note("Moving the other members' copies to other computers. This can take hours.")
    try:
        async for _ in hand_over(connection):
            pass
    except RefusedError as refusal:
        screen.note(refusal.message)
        return await find_held_for_others(connection)
    return []


async def _accept_copies_again(connection: CommandContext) -> None:
    """Accept copies again, so that the node goes on as before if the change of networks does not take place."""
    with suppress_and_log(CapsaError, reason="A computer that has left already cannot undo that."):
        await undo_leaving(connection)


def _describe_own_data(own: OwnData) -> list[str]:
    """Name the owner's data that only other members have, or may have."""
    if own.is_safe:
        return []
    sentences = [_LOSS_IS_UNKNOWN] * (own.loss is None)
    sentences += warnings_of(own.loss)
    if own.unchecked:
        names = join([safe_line(line.name) for line in own.unchecked])
        sentences.append(f"Some of your data is not on this computer, and {names} could not be checked for it.")
    return sentences


def _describe_held(held: Sequence[OwnerBalance], bin_days: int, root: Path) -> list[str]:
    """Name the other members' data that has not moved to other computers."""
    if not held:
        return []
    shares = join([f"{show_size(member.kept_for)} for {show_name(member.name, member.owner)}" for member in held])
    return [
        f"This computer holds {shares}, perhaps the last copies. They are deleted after {count_of(bin_days, 'day')}. "
        f"Tell their owners, who can get them until then from the folder {root}, while your node is stopped, with "
        "'capsa recover --kit KIT --from FOLDER'."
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
        raise await _refusal(connection, affected)


async def _refusal(connection: CommandContext, affected: Sequence[str]) -> RefusedError:
    """Return the error for data that would be left behind, with the way in which this computer can still get it."""
    home, roster = connection.home, await connection.roster()
    way_out = Advice.of("Try again when the members and your targets are connected.")
    state = _STAYS
    if roster.owner_of(home.node) is None:
        state = "This computer is no longer in the network, so the members give it no data."
        if home.owner in roster.members:
            way_out = advise("To get your files from them, run `capsa recover` with your kit, in a new data directory.")
        else:
            way_out = Advice.of("Plug in your targets, or ask a member to invite you again.")
    return RefusedError(" ".join([*affected, state]), way_out + "Or give --now to leave all the same.")


async def _ask(connection: CommandContext, sentences: Sequence[str], question: str = _QUESTION) -> None:
    await confirm(
        paragraphs([*sentences, question]),
        connection.workers,
        unasked=RefusedError("There is no terminal to ask for confirmation, so nothing was done.", "Give --yes."),
        declined=RefusedError(_STAYS),
    )
