"""`capsa succession`: show the network's leader, name a member who may take over as leader, or take over.

The exit status is 7 if you are not permitted to do what you asked.

JSON: `leader{owner, name}`, `follower{owner, name}` (or null), `witnesses[{owner, name, confirmed, able}]`, `needed`
(the number of confirmations), `pending`, and `waits_for` (always empty). A witness is `able` if they still have a
computer.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Iterable
from typing import Final

from capsa.api.members.succession import Successors, ask_successors, name_successor, succeed
from capsa.core.ids import format_id
from capsa.errors import RefusedError, UsageError
from capsa.frontends.cli.keys.prompts import confirm
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Json, Screen, safe_line, show_name
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.suggestions import fill

EXPLANATION: Final = (
    "The founder is the network's leader. Only the leader can revoke any member, or invite people if inviting is "
    "restricted. Use this command to name a member who may take over as leader if you are no longer available, or if "
    "somebody steals your recovery words.\n\n"
    "The named member can take over at any time, without your consent. Other members act as witnesses: the nodes of "
    "more than half of them must confirm the takeover, which they do automatically."
)
EXAMPLES: Final = (
    ("capsa succession", "show who leads the network, and who may take over"),
    ("capsa succession Ben", "allow Ben to take over as leader"),
    ("capsa succession --withdraw", "withdraw that permission"),
    ("capsa succession --take-over", "as Ben: become the network's leader"),
)
_WIDTH: Final = 79


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("name", nargs="?", metavar="MEMBER", help="the name or id of the member who may take over")
    parser.add_argument("--withdraw", action="store_true", help="withdraw the permission to take over")
    parser.add_argument("--take-over", action="store_true", help="become the network's leader")
    parser.add_argument("--yes", "-y", action="store_true", help="take over without asking for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Apply the requested change of leadership, if any, and print the network's leader and who may take over."""
    if (options.name is not None) + options.withdraw + options.take_over > 1:
        raise UsageError("Give a member, --withdraw or --take-over, not several of them.")
    changes = options.name is not None or options.withdraw or options.take_over
    async with connect_command(options, keys=changes, members=changes) as context:
        me = format_id(context.home.owner)
        state = await ask_successors(context)
        if options.take_over:
            if me == state.follower and not options.yes:
                await confirm(
                    f"{_warning(state)}\nTake over?",
                    context.workers,
                    unasked=RefusedError(
                        "Nothing was done: there is no terminal to ask for confirmation.", "Give --yes."
                    ),
                    declined=RefusedError("Nothing was done.", "Answer y to take over, or give --yes."),
                )
            state = await succeed(context)
        elif changes:
            state = await name_successor(context, options.name)
    screen.document(_as_json(state))
    screen.report("\n".join(fill(line, _WIDTH) for line in explain(state, me)))


def explain(state: Successors, me: str) -> list[str]:
    """Describe who leads the network, who may take over, and who must confirm that. `me` is the user's owner id."""
    you = state.leader == me
    lines = [f"{'You lead' if you else f'{show_name(state.leader_name, state.leader)} leads'} the network."]
    if state.follower is None:
        hint = " Name somebody with 'capsa succession MEMBER'." if you else ""
        return [*lines, f"Nobody may take over.{hint}"]
    witnesses = _listed(one.name for one in state.witnesses)
    who = "You" if state.follower == me else show_name(state.follower_name, state.follower)
    if state.pending:
        done = sum(one.confirmed for one in state.witnesses)
        lines.append(
            f"{who} asked to take over: {done} of {state.needed} confirmations. Nodes of {witnesses} confirm "
            "automatically when they are online."
        )
    else:
        lines.append(f"{who} may take over, once {state.needed} of these confirm: {witnesses}.")
    if gone := [one.name for one in state.witnesses if not one.able and not one.confirmed]:
        hint = (
            "Name the member who may take over again, to choose other witnesses."
            if you
            else "They can again once they run 'capsa recover' on a computer."
        )
        lines.append(f"Not able to confirm, without a computer in the network: {_listed(gone)}. {hint}")
    return lines


def _warning(state: Successors) -> str:
    """Return the warning that is shown before the user takes over as the network's leader."""
    leader = show_name(state.leader_name, state.leader)
    sentences = (
        f"You will lead this network instead of {leader}: you can revoke every member, {leader} included, and name "
        f"who may take over from you. {leader} remains a member, and can lead again only if you name them.",
        f"If somebody stole the recovery words of {leader}, run 'capsa revoke' for {leader} next.",
    )
    return "\n".join(fill(each, _WIDTH) for each in sentences)


def _listed(names: Iterable[str]) -> str:
    return ", ".join(map(safe_line, names))


def _as_json(state: Successors) -> Json:
    return {
        "leader": {"owner": state.leader, "name": state.leader_name},
        "follower": None if state.follower is None else {"owner": state.follower, "name": state.follower_name},
        "witnesses": state.witnesses,
        "needed": state.needed,
        "pending": state.pending,
        "waits_for": [],
    }
