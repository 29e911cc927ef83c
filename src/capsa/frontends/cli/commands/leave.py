"""`capsa leave`: move the copies that this computer holds to other nodes, and remove it from the network.

The exit status is 7 if no other node answers, or if no other node accepts the remaining copies.

With `--alone`, you [go on without the other members](membership.md#changing-networks), even if none of them answers.
First their copies move to other computers, the targets are updated, and what only the members have is fetched. If any
of that is impossible, the command names the affected data and asks again. A script then needs `--now` besides `--yes`,
or the exit status is 7.

JSON: a line each time the state changes, with these fields:

- `left`: Whether the computer has left.
- `moving`, `stuck`: Other members' bytes that still have to be moved, and the bytes that no node accepts.
- `alone`: The number of your own versions that are on no other computer.
- `told`: The number of nodes that know that the computer has left.
- `loss`: With `--now`, the loss in the form of [`what-if`](#what-if); otherwise null.

With `--alone`, there is one line, with `left`, `told` (1 if any node was told, else 0), the `loss` of your own data,
`held[]` (the `owner`, `name` and `size` of other members' data that has not moved), the new `network`, and the updates
of the `targets[]`.
"""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from asyncio import CancelledError
from collections.abc import AsyncIterator
from typing import Final

from msgspec.structs import asdict

from capsa.api.copies.departure import Departure, is_last_device, leave, undo_leaving
from capsa.api.home.connection import CommandContext
from capsa.api.members.loss import try_predict_loss
from capsa.api.network_change.going_alone import find_held_for_others
from capsa.api.targets.listing import ask_targets, find_recovery_targets
from capsa.core.copies.departure import NOT_COUNTED
from capsa.core.health.targets import name_with_times
from capsa.core.text.quantities import count_of, join, show_size
from capsa.core.text.times import moment
from capsa.errors import RefusedError, UsageError
from capsa.frontends.cli.keys.prompts import can_prompt, confirm
from capsa.frontends.cli.losses import loss_as_json, paragraphs, warnings_of
from capsa.frontends.cli.network_change.going_alone import go_alone
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen, is_terminal, safe_line, show_name
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "The node stops accepting data and makes sure that other nodes have all the copies that it holds for others. Then "
    "this computer is revoked. This can take hours. If the command is interrupted, the node continues the work, and "
    "so does the next 'capsa leave'. If the request to leave is refused, the computer keeps holding copies as before. "
    "Your own files stay stored on the other members' computers.\n\n"
    "A computer that has left makes no more backups. To go on backing up to your own disks and servers, give --alone."
)
EXAMPLES: Final = (
    ("capsa leave", "leave as soon as other nodes have all copies"),
    ("capsa leave --alone", "leave the other members, and keep making backups to your targets"),
    ("capsa leave --undo", "cancel leaving, if it has not finished yet"),
    ("capsa leave --now --yes", "leave immediately, without asking for confirmation"),
)
_OWNERS_NAMED_MAX: Final = 8
_LAST_COMPUTER_WARNING: Final = (
    "This is your last computer in this network. Your files stay on the other members' computers, and you can recover "
    "them with the recovery words and any member's contact card. To delete them, first run 'capsa rm -r .'."
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--now", action="store_true", help="leave without waiting; some files may be left with too few copies"
    )
    parser.add_argument("--alone", action="store_true", help="keep your backups, and go on without other members")
    parser.add_argument("--undo", action="store_true", help="cancel leaving, and stay in the network")
    parser.add_argument("--yes", "-y", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Remove this computer from the network and print the progress, or cancel that with `--undo`."""
    if options.undo and (options.now or options.alone):
        raise UsageError(f"Give either {'--now' if options.now else '--alone'} or --undo.")
    if options.alone:
        await go_alone(options, screen)
        return
    async with connect_command(options, keys=not options.undo, members=True) as context:
        if options.undo:
            screen.document(await undo_leaving(context))
            screen.say("This computer stays in the network.")
            return
        targets = await find_recovery_targets(context)
        ending = [] if targets else await _tell_ending_backups(context)
        if not options.yes:
            sentences = [_LAST_COMPUTER_WARNING] if await is_last_device(context) else []
            if targets:
                where = safe_line(name_with_times(targets, moment(context.clock.now()).astimezone()))
                sentences = [f"No other computer is in this network. Your backups stay on {where}."]
            sentences += ending
            if options.now and can_prompt():
                sentences += await _tell_held_copies(context)
                sentences += warnings_of(await try_predict_loss(context, {context.home.node}))
            await confirm(
                paragraphs([*sentences, "Leave the network?"]),
                context.workers,
                unasked=RefusedError(
                    "There is no terminal to ask for confirmation, so nothing was done.", "Give --yes."
                ),
                declined=RefusedError("This computer stays in the network.", "Answer y to leave, or give --yes."),
            )
        if not (options.now or targets):
            screen.note("The other computers first read their copies of your files. This can take hours.")
        shown = await _follow(leave(context, now=options.now), screen)
    warnings = warnings_of(shown.loss)
    if warnings or shown.alone:
        screen.say("This computer has left the network. Keep its data directory, which may contain last copies.")
    elif targets or ending:
        # The data directory is needed to go on with the targets.
        screen.say("This computer has left the network.")
    else:
        screen.say("This computer has left the network. Its data directory can be deleted.")
    if warnings:
        screen.note(paragraphs(warnings))
    elif shown.alone and not targets:
        screen.note(f"{count_of(shown.alone, 'version')} of your files had no copy elsewhere.")
    if (shown.moving or shown.stuck) and not targets:
        screen.note("Some files of others have fewer copies now. Their nodes make new ones, as far as there is space.")
    if not shown.told:
        screen.note("No other node was told now. Leave this one running until it has met one.")
    if ending:
        screen.note(paragraphs(ending))


async def _tell_held_copies(context: CommandContext) -> list[str]:
    """Warn that other members lose the copies on this computer, unless it holds none."""
    if not (held := await find_held_for_others(context)):
        return []
    shares = [f"{show_size(member.kept_for)} for {show_name(member.name, member.owner)}" for member in held]
    if rest := shares[_OWNERS_NAMED_MAX:]:
        shares[_OWNERS_NAMED_MAX:] = [f"data for {count_of(len(rest), 'other member')}"]
    return [
        f"This computer holds {join(shares)}, perhaps the only remote copies. With --now, they are not moved to other "
        "computers first."
    ]


async def _tell_ending_backups(context: CommandContext) -> list[str]:
    """Warn that a computer which has left makes no backups to its targets, unless it has none."""
    if not (names := [safe_line(line.name) for line in await ask_targets(context)]):
        return []
    hint = " To keep them going without the other members, run 'capsa leave --alone'."
    return [f"Leaving ends this computer's backups to {join(names)}.{hint * await is_last_device(context)}"]


async def _follow(departures: AsyncIterator[Departure], screen: Screen) -> Departure:
    """Print the progress of leaving the network whenever it changes, and return the final state."""
    shown: Departure | None = None
    try:
        async for departure in departures:
            if departure != shown:
                screen.document(asdict(departure) | {"loss": departure.loss and loss_as_json(departure.loss)})
                if departure.moving > NOT_COUNTED and not departure.left and is_terminal(sys.stderr):
                    screen.note(f"{show_size(departure.moving)} to move to other nodes")
            shown = departure
    except CancelledError:
        if shown is not None:
            screen.note(
                "The node continues to leave, and accepts no new copies. Run 'capsa leave' again, or 'capsa leave "
                "--undo'."
            )
        raise
    assert shown is not None
    return shown
