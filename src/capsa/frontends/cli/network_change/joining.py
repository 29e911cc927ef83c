"""The dialogue of `capsa join` in a data directory that exists already: join a friend, and keep all backups."""

from __future__ import annotations

from argparse import Namespace
from pathlib import Path
from typing import Final

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.members.choices import ask_copy_policy, set_copies
from capsa.api.network_change.change import change_network
from capsa.api.network_change.joining import admission_by, check_can_join, find_feasible_copies
from capsa.core.ids import format_id
from capsa.core.members.cards import Invite
from capsa.core.text.quantities import count_of
from capsa.errors import RefusedError
from capsa.frontends.cli.keys.prompts import ask_whether, can_prompt, confirm
from capsa.frontends.cli.losses import paragraphs
from capsa.frontends.cli.network_change.move import NEW_KIT, WHAT_ENDS, WHAT_STAYS, finish, prepare, reconnect
from capsa.frontends.cli.output import Screen, safe_line
from capsa.frontends.cli.start import connect_command

_NODE_SENDS: Final = advise("The node now sends your backups to the members. `capsa wait` waits for that.")
_START_NODE: Final = advise("Start the node with `capsa up`, so that it sends your backups to the members.")


def check_can_ask(root: Path, options: Namespace) -> None:
    """Raise `RefusedError` if nobody can consent to the change of networks. Call this before reading the invite."""
    if not (options.yes or can_prompt()):
        raise _unasked_error(root)


async def join_with_backups(invite: Invite, name: str, options: Namespace, screen: Screen) -> None:
    """Move the owner of the data directory into an invite's network. Without `name`, the owner keeps its name."""
    async with connect_command(options, keys=True) as connection:
        await check_can_join(connection, invite)
        if not options.yes:
            await _ask_consent(connection, invite)
        change = await prepare(connection, screen)
    await change_network(change, admission_by(invite, change.keys, name))
    screen.say(safe_line(f"You are a member of {_network_of(invite)}, and have kept all your backups."))
    screen.say(NEW_KIT.text)
    async with reconnect(options, change.keys) as connection:
        copies = await _offer_copies(connection, screen, is_agreed=options.yes)
        fields = await finish(connection, screen)
        home, is_serving = connection.home, connection.facts.serving
    screen.document(
        {"owner": format_id(home.owner), "node": format_id(home.node), "admitted": True, "copies": copies, **fields}
    )
    screen.say((_NODE_SENDS if is_serving else _START_NODE).text)


async def _ask_consent(connection: CommandContext, invite: Invite) -> None:
    sentences = [
        f"You use capsa on this computer already. {WHAT_STAYS} The members of {_network_of(invite)} then store "
        "encrypted copies of your backups, and this computer stores theirs.",
        WHAT_ENDS,
        *["The node restarts, which interrupts a running backup."] * connection.facts.serving,
        "Join with your backups?",
    ]
    await confirm(
        paragraphs(map(safe_line, sentences)),
        connection.workers,
        unasked=_unasked_error(connection.home.root),
        declined=RefusedError(
            "Nothing has changed, and the invite is still unused.",
            "Answer y to join. To join as a new member without these backups, choose another folder with --home.",
        ),
    )


async def _offer_copies(connection: CommandContext, screen: Screen, *, is_agreed: bool) -> int:
    """Offer a number of copies that the network can give, if the owner's is another one. Return the number in force."""
    if (policy := await find_feasible_copies(connection)) is None:
        return (await ask_copy_policy(connection)).copies
    computers = count_of(policy.suggested, "other computer")
    question = (
        f"You have asked for copies on {count_of(policy.copies, 'other computer')}. In this network, "
        f"{count_of(policy.holders, 'other computer offers', 'other computers offer')} space. "
        f"Keep copies on {computers} instead? [Y/n]"
    )
    if is_agreed or await ask_whether(f"{paragraphs([question])} ", connection.workers, instead="", default=True):
        await set_copies(connection, policy.suggested)
        screen.say(
            advise("Your files are to be on {computers}. `capsa copies N` changes that.", computers=computers).text
        )
        return policy.suggested
    return policy.copies


def _network_of(invite: Invite) -> str:
    founder = invite.card.founding.name
    return f"{founder}'s network" if founder else "the inviter's network"


def _unasked_error(root: Path) -> RefusedError:
    return RefusedError(
        f"There is already a data directory in {root}, and no terminal to ask whether it is to change networks.",
        "Give --yes to join with its backups. To join as a new member, choose another folder with --home.",
    )
