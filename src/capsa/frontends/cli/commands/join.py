"""`capsa join`: join a network, either as a new member with an invite, or as another computer of yours with a kit.

If the data directory exists already, `join` asks whether its owner is to [move into the invite's
network](membership.md#changing-networks), with the same 24 words and all backups; a script gives `--yes`. A member must
answer; otherwise the exit status is 6, and nothing changes. A running node restarts. If the network cannot give the
owner's number of copies, `join` offers a number that it can give, and `--yes` accepts that number.

If a member already has the name that you chose, `join` asks whether you are that member before it uses the invite,
because a second computer of the same person needs `--kit` instead. Without a terminal, `join` prints a warning and
joins.

With `--kit`, `join` adds a computer to the owner of that [recovery kit](#kit), such as a host of a storage cluster. A
node of the network must answer; otherwise the exit status is 6, and no data directory is left behind. If the kit's
addresses are out of date, also give a newer contact card as the argument. The command can be repeated in the same data
directory. The exit status is 5 if the computer has joined, but a catalog of yours is missing. To take the place of a
lost computer, use [`recover`](#recover).

With `--again`, `join` uses the existing data directory and its keys, for [a member who is locked
out](recovery.md#if-a-member-is-locked-out). It exits with status 6 unless the inviter's node then accepts the computer.
It cannot undo the revocation of a computer, or a revocation by the leader.

JSON: the same fields as `init`; for an existing data directory, `owner, network, node, admitted, copies, targets[]`;
with `--kit`, `owner, network, node, files, answered, warnings[], access_keys[]`; with `--again`, only `admitted`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from contextlib import closing
from pathlib import Path
from typing import Final

from capsa.advice import advise
from capsa.api.home.addresses import explain_unusable
from capsa.api.home.create import join_network, read_invite
from capsa.api.home.folder import DataDirectory
from capsa.api.home.recovery_phrase import wordlist
from capsa.api.members.guest import direct_addresses
from capsa.api.members.invite_preview import is_name_taken
from capsa.api.members.reach import widest_reach
from capsa.api.members.readmission import join_again
from capsa.api.runtime import ThreadWorkers
from capsa.core.keystore.recovery_phrase import PHRASE_WORDS
from capsa.core.members.cards import Invite
from capsa.core.members.statements import check_name
from capsa.core.text.armour import SCHEME_INVITE, has_card, has_scheme
from capsa.errors import NotFoundError, RefusedError, UsageError
from capsa.frontends.cli.commands.init import show_new_home
from capsa.frontends.cli.commands.recover import (
    Recovery,
    prepare_recovery,
    read_kit,
    recovered_as_json,
    report_incomplete,
    show_recovered,
)
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.inputs import STDIN, read_pasted, read_text
from capsa.frontends.cli.keys.passphrases import new_passphrase
from capsa.frontends.cli.keys.prompts import ask_whether, can_prompt, read_or_paste
from capsa.frontends.cli.network_change.joining import check_can_ask, join_with_backups
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.runner import run
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "With an invite, you get your own encryption keys, so no other member can read your files. If no member is "
    "reachable now, run 'capsa up', and the node completes the join automatically.\n\n"
    "If you make backups already, and are the only member of your network, you join with them: your 24 words, "
    "snapshots, schedules and targets stay as they are. In that case, a member must be reachable now.\n\n"
    "With --kit, this computer gets the keys of the kit's owner, and shares all files with that owner's other "
    "computers. This adds a host to a storage cluster."
)
EXAMPLES: Final = (
    ("capsa join --name Ben --invite-file invite.txt", "join with the invite in a file"),
    ("capsa join --name Ben", "ask for the invite, which keeps it out of the shell's history"),
    ("capsa join --invite-file invite.txt --yes", "join with the backups that you have, without being asked"),
    ("capsa join --kit kit.txt --name store2", "add this computer to your own, with the kit from 'capsa kit'"),
    ("capsa join --again invite.txt", "if members refuse this computer: become a member again, and keep its data"),
)
_NO_PUBLIC_ADDRESS: Final = advise(
    "The invite has no public IPv4 address. If its sender lives in another household, start your node with "
    "`capsa up --map-port on`, which asks your router to forward a port. Then send the output of `capsa card` to that "
    'person, who pastes it in the web UI under Network, "Reconnect a member".'
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "invite", nargs="?", metavar="INVITE", help="the invite, or a file that contains it (default or '-': stdin)"
    )
    parser.add_argument("--invite-file", type=expanded, metavar="FILE", help="read the invite from this file")
    parser.add_argument(
        "--kit", type=expanded, metavar="FILE", help="add a computer to the owner of this recovery kit ('-' for stdin)"
    )
    who = parser.add_mutually_exclusive_group()
    who.add_argument(
        "--name", default="", metavar="NAME", help="your name (default: user name), or with --kit this computer's name"
    )
    who.add_argument("--again", action="store_true", help="join the same network again, with your keys and data")
    parser.add_argument("--yes", "-y", action="store_true", help="move existing backups along without asking")
    add_passphrase_options(parser, making=True)


def main(options: Namespace, screen: Screen) -> Exit:
    """Join a network, as a new member or with the keys and the backups of an existing data directory."""
    if options.kit is not None:
        return run(_add_computer(_prepare_with_kit(options, screen), screen, has_kit_file=options.kit != STDIN))
    _join_with_invite(options, screen)
    return Exit.DONE


def _join_with_invite(options: Namespace, screen: Screen) -> None:
    if options.again:
        run(_join_again(options, _invite_text(options), screen))
        return
    root = home_root(options)
    if has_backups := DataDirectory.exists(root):
        check_can_ask(root, options)
    text = _invite_text(options)
    if not has_scheme(SCHEME_INVITE, text) and wordlist().count(text) >= PHRASE_WORDS and has_card(text):
        raise UsageError("This is a recovery kit, not an invite.", "To add a computer of its owner, use --kit FILE.")
    invite = read_invite(text)
    # The name is checked first, so that the user does not type a passphrase in vain.
    name = check_name(options.name)
    if has_backups:
        run(join_with_backups(invite, name, options, screen))
    else:
        _join_as_new_member(root, invite, name, options, screen)


def _join_as_new_member(root: Path, invite: Invite, name: str, options: Namespace, screen: Screen) -> None:
    run(_check_is_new(invite, name, screen))
    home = run(join_network(root, invite, name=name, passphrase=new_passphrase(options, screen)))
    show_new_home(home, screen, admitted=home.admitted)
    screen.say(advise("\n`capsa kit` makes a recovery kit with these words and members' addresses.").text)
    if home.admitted:
        screen.say("\nYou are a member. Start the node with 'capsa up'.")
    else:
        for sentence in explain_unusable(direct_addresses(invite.card)):
            screen.note(sentence)
        screen.note("No member answers now. Run 'capsa up', and the node completes the join when a member answers.")
        if widest_reach(direct_addresses(invite.card)) != "internet":
            screen.note(_NO_PUBLIC_ADDRESS.text)
        screen.note("If the invite's addresses are out of date, add any member's: 'capsa up --peer tcp://HOST:PORT'.")


def _prepare_with_kit(options: Namespace, screen: Screen) -> Recovery:
    if options.again or options.invite_file:
        raise UsageError("--kit cannot be combined with --again or --invite-file.", "Leave out one of them.")
    # The name is checked first, so that the user does not type a passphrase in vain.
    check_name(options.name)
    kit = read_text(options.kit)
    if has_scheme(SCHEME_INVITE, kit) and wordlist().count(kit) < PHRASE_WORDS // 2:
        raise UsageError("This is an invite, not a kit: it has no recovery words.", "Give it without --kit.")
    return prepare_recovery(options, screen, *read_kit(kit, options.invite))


async def _add_computer(recovery: Recovery, screen: Screen, *, has_kit_file: bool) -> Exit:
    async with recovery as (_, home):
        show_recovered(home, screen, with_ids=True)
        screen.document(recovered_as_json(home))
    screen.say(advise("\nThis computer has joined. Start the node with `capsa up`.").text)
    if has_kit_file:
        screen.say("The kit contains your keys. Keep it somewhere else, and do not leave a copy on this computer.")
    return report_incomplete(home, screen)


async def _join_again(options: Namespace, invite: str, screen: Screen) -> None:
    async with connect_command(options, keys=True) as connection:
        await join_again(connection, invite)
    screen.document({"admitted": True})
    screen.say("You are a member, and this computer has kept all its data. If the node is not running, run 'capsa up'.")


async def _check_is_new(invite: Invite, name: str, screen: Screen) -> None:
    """Guard against joining twice: if a member already has the chosen name, ask whether the user is that member.

    Raises `RefusedError` if the answer is yes. Without a terminal, only a warning is printed.
    """
    if not await is_name_taken(invite, name):
        return
    screen.note(f"A member is called {name} already. Joining makes a new member, without that member's files.")
    hint = "To get your files on this computer, give the invite to 'capsa recover', with your 24 words."
    if not can_prompt():
        screen.note(f"If that is you, choose another folder with --home. {hint}")
        return
    with closing(ThreadWorkers()) as workers:
        if await ask_whether("Is that you? [y/N] ", workers, instead="Choose another name."):
            raise RefusedError("You are a member already; the invite is still unused.", hint)


def _invite_text(options: Namespace) -> str:
    """Return the text of the invite from the argument, a file or stdin."""
    if options.invite in (None, STDIN):
        return read_or_paste(options.invite_file or STDIN, "the invite")
    if options.invite_file:
        raise UsageError("Two invites were given.", "Give INVITE or --invite-file, not both.")
    try:
        return read_pasted(options.invite, "an invite")
    except NotFoundError as error:
        raise UsageError(error.message, error.hint) from None
