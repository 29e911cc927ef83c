"""`capsa recover`: set up a new computer for an existing owner, from the recovery words and a card or a target.

The exit status is 5 if a catalog that is known to exist is missing or cannot be read in full or, with `--from`, if a
file or snapshot cannot be restored. With `--replaces`, it is 7 if that computer still answers, or if another computer
has already replaced it. The recovered data directory is kept in all these cases. In an existing data directory,
`--replaces` needs neither the recovery words nor a card. See also [Recovery](recovery.md).

The command offers to restore the folders only if stdin and stdout are terminals, and none of `--json`, `--quiet`,
`--yes` and `--replaces ''` is given. If you agree, and the recovery itself has succeeded, the exit status is that of
[`resume --restore`](#resume). Declining is no failure.

JSON: `owner, node, network, files, answered, warnings[], complete, missing[], damaged_snapshots[], replaced, backups`,
and `access_keys[]`, the names of the inherited shared access keys.
`backups` has the form that [`resume`](#resume) lists. If you give neither the words nor a card, only `replaced` and
`backups` are printed.
"""

from __future__ import annotations

import os
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from contextlib import AbstractAsyncContextManager, contextmanager
from functools import partial
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise, join_advice
from capsa.api.backup.jobs.listing import list_backups
from capsa.api.backup.jobs.restore_plan import FolderPlan, plan_all_folders
from capsa.api.home.connection import CommandContext
from capsa.api.home.connection import report_outage as outage_reporter
from capsa.api.home.create import FROM_DISK_HINT, RecoverySource, is_home_of, recovering
from capsa.api.home.folder import DataDirectory
from capsa.api.home.recovery_phrase import read_phrase, wordlist
from capsa.api.home.settings import settings_or_defaults
from capsa.api.members.replacement import NO_MEMBER_KNOWN, find_replaced, list_replaceable, replace_computer
from capsa.api.members.revoke import revoke
from capsa.api.recovery import find_source
from capsa.api.results import Backups, RecoveredHome
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.recovery_phrase import PHRASE_WORDS
from capsa.core.members.cards import ContactCard, parse_card_or_invite
from capsa.core.members.names import ID_SHOWN
from capsa.core.snapshots.selector import ID_SHOWN as SNAPSHOT_ID_SHOWN
from capsa.core.target_kinds import FORMS, KINDS
from capsa.core.text.armour import SCHEME_CARD, has_card, has_scheme
from capsa.core.text.quantities import count_of
from capsa.errors import CapsaError, RefusedError, UnreachableError, UsageError
from capsa.frontends.cli.commands.init import ids_of, show_ids
from capsa.frontends.cli.commands.peers import show_seen
from capsa.frontends.cli.commands.resume import ask_about_places, backup_lines, restore_planned
from capsa.frontends.cli.exits import Exit, InterruptError, exit_of
from capsa.frontends.cli.gaps import run_reporting_gaps
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.inputs import STDIN, read_pasted, read_text
from capsa.frontends.cli.keys.forgotten import recover_keystore
from capsa.frontends.cli.keys.passphrases import new_passphrase
from capsa.frontends.cli.keys.prompts import (
    ask_shown,
    ask_whether,
    ask_words,
    can_prompt,
    is_interactive,
    read_or_paste,
)
from capsa.frontends.cli.keys.unattended import RecoveredUnlocker, RememberingUnlocker
from capsa.frontends.cli.losses import warnings_of
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.output import Screen, is_terminal, safe_line, show_name
from capsa.frontends.cli.runner import run
from capsa.frontends.cli.schedule.dialogue import scheduling
from capsa.frontends.cli.start import connect_command, report_outage
from capsa.frontends.cli.targets import add_bucket_options, bucket_arguments_of

Recovery: TypeAlias = AbstractAsyncContextManager[tuple[CommandContext, RecoveredHome]]

EXPLANATION: Final = (
    "This computer becomes another of your devices: it can list and fetch all your files, and files that you store "
    "here appear on your other devices. If the network has other members, and fewer than three of them answer, the "
    "newest files may be missing. In that case, repeat the command when more members are online. To add a computer "
    "when none was lost, 'capsa join --kit FILE' is enough.\n\n"
    "--from recovers from a target. That needs only the recovery words, and no member has to be online. The target is "
    "only read. Keep it connected until your files are restored. With a recovery kit or a contact card, --from also "
    "accepts the data directory of a failed computer, or the S3 prefix of a node that stored its data in a bucket, "
    "and copies your data from there. If blocks are still missing, repeat the command with another location.\n\n"
    "--replaces permanently revokes one of your computers that is lost, unless that computer still answers. This "
    "computer then takes over its folders for backups, snapshots and --mirror. At a terminal, the command asks which "
    "computer to replace; --replaces '' replaces none.\n\n"
    "At a terminal, the command then offers to restore the lost computer's folders, and resumes their schedules if "
    "this computer has replaced it. In a script, or after an interruption, 'capsa resume --restore' does that."
)
EXAMPLES: Final = (
    ("capsa recover --from /media/usb", "recover from a backup disk; the command asks for the 24 recovery words"),
    (
        "capsa recover --kit kit.txt --name laptop",
        "recover with a recovery kit, which contains the words and a contact card",
    ),
    (
        "capsa recover --kit kit.txt --from /mnt/ben/capsa",
        "recover from the data directory of a friend's failed computer",
    ),
    ("capsa recover --kit kit.txt card.txt", "use another member's contact card, if the kit's card is out of date"),
    (
        "capsa recover --phrase-file words.txt capsa-card:…",
        "recover with a contact card and a file that contains the recovery words",
    ),
    ("capsa recover --replaces laptop", "on a computer that is already set up: replace a lost computer"),
)
_REPLACE_QUESTION: Final = (
    "\nDoes this computer replace a lost one? The lost computer is revoked permanently, and this one takes over its "
    "backups.\nYou can restore your folders either way, and replace the computer later.\n"
)
_INCOMPLETE: Final = advise(
    "The recovery is incomplete. `capsa verify` names what is missing; you can restore the rest."
)
_MAYBE_INCOMPLETE: Final = advise(
    "The recovery is incomplete, so your newest files may be missing. You can restore the files that `capsa ls` lists."
)
_NUMBER_PROMPT: Final = "Type its number, or press Enter for none: "
_START_NODE: Final = advise("Start the node with `capsa up`.")
_CONTINUE: Final = advise("Your keys are recovered. To continue restoring your folders, run `capsa resume --restore`.")


class _Outcome(Struct, frozen=True):
    """The result of recovering the keys and replacing a computer, and what the user has agreed to do next."""

    status: Exit = Exit.DONE
    """The exit status so far."""
    plan: FolderPlan | None = None
    """The folders that the user wants to be restored now; None if the user has declined or was not asked."""
    needs_node: bool = False
    """Whether the user must be told to start the node, which other members are waiting for."""


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "card",
        nargs="?",
        metavar="CARD|INVITE",
        help="a contact card, an invite, or a file with either ('-' for stdin)",
    )
    parser.add_argument(
        "--kit",
        type=expanded,
        metavar="FILE",
        help="read the recovery kit from this file; CARD overrides its contact card",
    )
    parser.add_argument(
        "--phrase-file",
        type=expanded,
        metavar="FILE",
        help="read the 24 recovery words from this file ('-' for stdin) instead of asking",
    )
    parser.add_argument(
        "--from", dest="source", metavar="PLACE", help=f"recover from the target or data directory in {FORMS}"
    )
    add_bucket_options(parser)
    parser.add_argument("--name", default="", metavar="NAME", help="a name for this computer (default: host name)")
    parser.add_argument("--replaces", metavar="NAME", help="revoke this lost computer, and take over its folders")
    parser.add_argument(
        "--yes", action="store_true", help="do not ask to confirm --replaces, and do not offer a restore"
    )
    parser.add_argument("--verbose", action="store_true", help="also print ids and notes that concern only networks")
    add_passphrase_options(parser, making=True)


def main(options: Namespace, screen: Screen) -> Exit:
    """Create a data directory from the recovery words, and recover the owner's catalog from members or a target.

    Repeating the command in the same data directory asks all members again. At a terminal, the command goes on to
    restore the folders of a lost computer, and to resume their backups.
    """
    root = home_root(options)
    if (
        options.replaces
        and not (options.card or options.kit or options.phrase_file or options.source)
        and DataDirectory.exists(root)
    ):
        unlocker = RememberingUnlocker(options)
        outcome = run(_replace_without_recovery(options, screen, unlocker))
        return _finish(outcome, options, screen, unlocker)
    source = None
    if options.source is None:
        entropy, card = _read_words_and_card(options, screen)
    else:
        entropy, offered = _read_words_and_optional_card(options, screen)
        source, card = run(find_source(options.source, bucket_arguments_of(options), entropy, offered))
    unlocker = RecoveredUnlocker(options, entropy)
    recovery = prepare_recovery(options, screen, entropy, card, source, unlocker=unlocker)
    return _finish(run(_recover(recovery, options, screen)), options, screen, unlocker)


def prepare_recovery(
    options: Namespace,
    screen: Screen,
    entropy: bytes,
    card: ContactCard,
    source: RecoverySource | None = None,
    *,
    unlocker: RememberingUnlocker | None = None,
) -> Recovery:
    """Ask for the passphrase of the keys, and return the recovery, which starts when it is entered.

    A new passphrase is also given to `unlocker`, so that later steps of the command need not ask for it again.
    """
    root = home_root(options)
    known = is_home_of(root, OwnerKeys.from_entropy(entropy), card)
    if known:
        run(recover_keystore(root, entropy, options, screen))
    passphrase = None if known else new_passphrase(options, screen)
    if unlocker is not None and passphrase:
        unlocker.passphrase = passphrase
    on_outage = partial(report_outage, screen)
    return recovering(root, entropy, card, name=options.name, passphrase=passphrase, source=source, on_outage=on_outage)


def show_recovered(home: RecoveredHome, screen: Screen, *, with_ids: bool) -> None:
    """Print the data directory, the number of files, who answered, and the warnings."""
    if with_ids:
        show_ids(home, screen)
    else:
        screen.result(f"home     {home.home}")
    screen.result(f"files    {home.files}")
    if home.computers and home.others == 1:
        screen.result(f"answered {count_of(home.computers, 'other computer')} of yours")
    elif home.others or home.answered:
        screen.result(f"answered {home.answered} of {home.others} other members")
    for warning in home.warnings:
        (screen.note if home.complete else screen.warn)(warning)


def report_incomplete(home: RecoveredHome, screen: Screen) -> Exit:
    """Say so if a recovery is incomplete, and return the exit status that it calls for."""
    if home.complete:
        return Exit.DONE
    screen.warn((_INCOMPLETE if home.missing or home.damaged_snapshots else _MAYBE_INCOMPLETE).text)
    return Exit.INTEGRITY


def recovered_as_json(home: RecoveredHome) -> dict[str, object]:
    """Return the JSON fields that `recover` and `join --kit` have in common."""
    return {
        **ids_of(home),
        "files": home.files,
        "answered": home.answered,
        "warnings": home.warnings,
        "access_keys": home.access_keys,
    }


async def _recover(recovery: Recovery, options: Namespace, screen: Screen) -> _Outcome:
    async with recovery as (connection, home):
        shows_network = options.verbose or bool(home.others or home.answered)
        show_recovered(home, screen, with_ids=shows_network)
        status, replaced, backups = Exit.DONE, None, Backups()
        try:
            name = await _ask_which_to_replace(connection, screen) if options.replaces is None else options.replaces
            try:
                replaced = await _replace(connection, name, screen, verbose=options.verbose) if name else None
            except UnreachableError as error:
                if not _may_offer_restore(options, screen):
                    raise
                # Replacing a computer needs a member to be online, but restoring from a disk does not.
                screen.complain(error)
                status = exit_of(error)
            backups = await list_backups(connection)
        finally:
            # The data directory has been recovered even if these steps fail, so the result is still printed.
            damaged = [snapshot[:SNAPSHOT_ID_SHOWN] for snapshot in home.damaged_snapshots]
            lacks = {"complete": home.complete, "missing": home.missing, "damaged_snapshots": damaged}
            screen.document({**recovered_as_json(home), **lacks, "replaced": replaced, "backups": backups})
        # If no file is left although backups exist, an attacker may have removed the files.
        plan = await _offer_restore(connection, options, screen, looks_intact=home.complete and home.files > 0)
        _show_backups(backups, plan, screen)
    status = report_incomplete(home, screen) or status
    if plan is not None:
        return _Outcome(status, plan, needs_node=shows_network and not connection.facts.serving)
    screen.say("")
    if shows_network:
        screen.say(_START_NODE.text)
    _show_next_step(backups, screen, has_replaced=bool(replaced))
    return _Outcome(status)


def _may_offer_restore(options: Namespace, screen: Screen) -> bool:
    """Whether a person is there to be asked, and has not said with `--replaces ''` that no computer is lost."""
    return is_interactive(screen) and not options.yes and options.replaces != ""


async def _offer_restore(
    connection: CommandContext, options: Namespace, screen: Screen, *, looks_intact: bool = True
) -> FolderPlan | None:
    """Offer to restore the folders of a lost computer, and return the plan if the user agrees.

    The user has not asked for a restore, so Enter agrees only if nothing speaks against it: this computer replaces the
    lost one, the recovered data `looks_intact`, and no backup follows a mass change, such as one by ransomware.
    """
    if not _may_offer_restore(options, screen):
        return None
    plan = await plan_all_folders(connection)
    restores = not all(one.shown.restored for one in plan.chosen)
    is_replaced = any(one.shown.state == "paused" for one in plan.chosen)
    if not plan.has_lost_computer or not (restores or is_replaced):
        return None
    is_advisable = is_replaced and looks_intact and not any(one.pinned for one in plan.chosen)
    screen.say("")
    agrees = await ask_about_places(connection, plan.chosen, screen, restores=restores, default=is_advisable)
    return plan if agrees else None


def _finish(outcome: _Outcome, options: Namespace, screen: Screen, unlocker: RememberingUnlocker) -> Exit:
    """Restore the folders and resume their backups if the user has agreed, and return the command's exit status."""
    plan = outcome.plan
    if plan is None:
        return outcome.status

    async def restore() -> Exit:
        async with scheduling(options, screen, unlocker) as dialogue:
            return await restore_planned(dialogue, plan, screen)

    outage_reporter.set(screen.note)
    try:
        status = Exit(run(run_reporting_gaps(restore(), options, screen)))
    except InterruptError as error:
        # Repeating `recover` would work too, but it asks for the recovery words again.
        raise InterruptError(error.message, _CONTINUE) from None
    # If there are schedules, their dialogue has installed the service, or has said how to start the node.
    if outcome.needs_node and not settings_or_defaults(home_root(options)).scheduled:
        screen.say(_START_NODE.text)
    return outcome.status or status


def _show_next_step(backups: Backups, screen: Screen, *, has_replaced: bool) -> None:
    states = ("paused",) if has_replaced else ("paused", "stopped", "elsewhere")
    folders = [one for one in backups.folders if one.state in states]
    if not folders:
        step = advise("List your files with `capsa ls`, and fetch them with `capsa get PATH`.")
    elif any(one.warning for one in folders):
        step = advise("Read the warning above first. To restore the newest backups anyway: `capsa resume --restore`")
    elif has_replaced and all(one.restored for one in folders):
        step = advise("Next, take over the backups of the restored folders: `capsa resume --restore`")
    else:
        step = advise("Next, restore your folders: `capsa resume --restore`")
    screen.say(step.text)


async def _replace_without_recovery(options: Namespace, screen: Screen, unlocker: RememberingUnlocker) -> _Outcome:
    async with connect_command(options, keys=True, members=True, unlocker=unlocker) as connection:
        name = options.replaces
        # Many messages suggest this command, so the user may not know that it revokes a computer.
        if is_interactive(screen) and not options.yes:
            name = await _confirm_revoking(connection, name)
        replaced = await _replace(connection, name, screen, verbose=options.verbose)
        backups = await list_backups(connection)
        plan = await _offer_restore(connection, options, screen)
        _show_backups(backups, plan, screen)
        screen.document({"replaced": replaced, "backups": backups})
        if plan is None:
            _show_next_step(backups, screen, has_replaced=True)
        return _Outcome(plan=plan)


async def _confirm_revoking(connection: CommandContext, name: str) -> str:
    """Ask for confirmation to revoke the named computer, and return its id; raise `RefusedError` if declined."""
    lost = await find_replaced(connection, name)
    question = f"Revoke {safe_line(lost.name)} ({lost.node[:ID_SHOWN]}) permanently, and take over its backups? [y/N] "
    if lost.state != "revoked" and not await ask_whether(question, connection.workers, instead="Give --yes."):
        raise RefusedError("Nothing was revoked.")
    return lost.node


def _show_backups(backups: Backups, plan: FolderPlan | None, screen: Screen) -> None:
    """Print the backups and targets of the owner's computers, except for the folders that `plan` is to restore."""
    if plan is not None:
        planned = {one.shown.key for one in plan.chosen} | plan.refused.keys()
        backups = replace(backups, folders=tuple(one for one in backups.folders if one.key not in planned))
    for line in backup_lines(backups):
        screen.report(f"backup   {line}")
    for target in backups.targets:
        screen.report(safe_line(f"target   {target.sentence} {target.advice}".strip()))
    if "elsewhere" in {one.state for one in backups.folders} | {one.state for one in backups.targets}:
        screen.note(
            advise(
                "If a computer is lost, `capsa recover --replaces NAME` lets this computer take over its backups."
            ).text
        )


async def _replace(connection: CommandContext, name: str, screen: Screen, *, verbose: bool) -> str:
    """Revoke a lost computer and take over its backups. Prints the outcome, and returns the lost computer's id."""
    done = await replace_computer(connection, name)
    screen.say(f"This computer replaces {show_name(done.name, done.node)}, which is revoked.")
    for warning in warnings_of(done.revocation.loss):
        screen.note(warning)
    for note in done.notes:
        if note != NO_MEMBER_KNOWN or verbose or screen.json:
            screen.note(safe_line(note))
    return done.node


async def _ask_which_to_replace(connection: CommandContext, screen: Screen) -> str:
    """Ask the user which of the owner's offline computers this computer replaces, and return its id.

    Returns an empty string if the user chooses none, or if there is no terminal.
    """
    if screen.json or not (is_terminal(sys.stdin) and can_prompt()):
        return ""
    silent = [one for one in await list_replaceable(connection) if not one.answers]
    choices, now = {str(number): one for number, one in enumerate(silent, 1)}, connection.clock.now()
    lines = "".join(
        f"  {number}  {safe_line(one.name)} ({one.node[:ID_SHOWN]}): {count_of(one.files, 'file')}, "
        f"{'revoked' if one.revoked else show_seen(one.seen, now)}\n"
        for number, one in choices.items()
    )
    question = f"{_REPLACE_QUESTION}{lines}{_NUMBER_PROMPT}"
    screen.flush()
    while choices and (answer := await ask_shown(question, connection.workers, instead="Give --replaces.")):
        if answer in choices:
            return choices[answer].node if await _is_confirmed(connection, choices[answer].node) else ""
        question = _NUMBER_PROMPT
    return ""


async def _is_confirmed(connection: CommandContext, node: str) -> bool:
    """Whether a computer may be revoked: either no data would be lost, or the user accepts the loss when asked."""
    warnings = warnings_of((await revoke(connection, node, preview=True)).loss)
    question = "\n".join((*warnings, "If that computer is only off, switch it on first. Replace it now? [y/N] "))
    return not warnings or await ask_whether(question, connection.workers, instead="Give --replaces.")


def _read_words_and_card(options: Namespace, screen: Screen) -> tuple[bytes, ContactCard]:
    """Read the recovery words and the contact card, and return the decoded master secret and the card.

    A card that is given separately overrides the recovery kit's card, which may be outdated or missing. Raises
    `UsageError` if either input is malformed, or if the words are given twice.
    """
    if options.kit is None:
        if options.card is None and is_terminal(sys.stdin):
            screen.note(FROM_DISK_HINT.text)
        text = _card_text(options.card)
        card = _card(text)
        # A whole recovery kit may have been given as CARD. It then supplies the recovery words, too.
        if options.phrase_file is None and wordlist().count(text) >= PHRASE_WORDS:
            return read_phrase(text), card
        return read_phrase(_phrase_text(options.phrase_file, screen)), card
    if options.phrase_file is not None:
        raise UsageError("A kit already has the recovery words.", "Leave out --kit or --phrase-file.")
    return read_kit(read_text(options.kit), options.card)


def read_kit(kit: str, newer_card: str | None) -> tuple[bytes, ContactCard]:
    """Return the master secret and the contact card in the text of a recovery kit; `UsageError` if one is missing.

    `newer_card` replaces the kit's card. It is a card or an invite, or the name of a file with either.
    """
    if has_scheme(SCHEME_CARD, kit) and wordlist().count(kit) < PHRASE_WORDS // 2:
        raise UsageError(
            "This is a contact card, not a kit: it has no recovery words.",
            advise("Give it as CARD to `capsa recover`, and type the words when asked."),
        )
    entropy = read_phrase(kit)
    if newer_card is not None:
        return entropy, _card(_card_text(newer_card))
    try:
        return entropy, _card(kit)
    except UsageError as error:
        problem, advice = (error.message, error.hint) if has_card(kit) else ("This kit has no contact card.", "")
        other = advise("A card from any member (`capsa card`) does as well: give it as CARD in addition to --kit.")
        hint = join_advice(advice.removesuffix(FROM_DISK_HINT.text).strip(), other, FROM_DISK_HINT)
        raise UsageError(problem, hint) from None


def _read_words_and_optional_card(options: Namespace, screen: Screen) -> tuple[bytes, ContactCard | None]:
    """Read the inputs of `recover --from`, and return the master secret of the recovery words and the contact card.

    The card is None if none was given: recovery from a target does not need it.
    """
    if options.kit is not None and options.phrase_file is not None:
        raise UsageError("A kit already has the recovery words.", "Leave out --kit or --phrase-file.")
    card = None if options.card is None else _card_text(options.card)
    words = read_text(options.kit) if options.kit is not None else _phrase_text(options.phrase_file, screen)
    card = card or (words if has_card(words) else None)
    return read_phrase(words), None if card is None else parse_card_or_invite(card)


def _card_text(given: str | None) -> str:
    """Return the contact card's text: the argument itself, a file's content, or stdin for `-` or None."""
    if given in (None, STDIN):
        return read_or_paste(STDIN, "the contact card")
    if given.lower().startswith("s3://"):
        raise UsageError("This is a bucket, not a contact card.", "To recover from it, give it with --from.")
    if any(kind.prefix and given.lower().startswith(kind.prefix) for kind in KINDS):
        raise UsageError("This is a target, not a contact card.", "To recover from it, give it with --from.")
    if os.path.isdir(given):
        hint = advise("To recover from it, give it with --from: `capsa recover --from={place}`", place=given)
        raise UsageError(f"{given} is a folder, not a contact card.", hint)
    with _mentioning_disks():
        return read_pasted(given, "a contact card")


@contextmanager
def _mentioning_disks() -> Iterator[None]:
    """Add a hint to errors raised in the block, which says that recovery from a disk needs no contact card."""
    try:
        yield
    except CapsaError as error:
        error.advice += FROM_DISK_HINT
        raise


def _card(text: str) -> ContactCard:
    """Parse a contact card, which may be part of an invite; raise `UsageError` if it is missing or unusable."""
    with _mentioning_disks():
        card = parse_card_or_invite(text)
        if not any(contact.addresses for contact in card.members):
            raise UsageError("This card has no addresses.", "Ask a member whose node runs for a new one.")
    return card


def _phrase_text(path: str | None, screen: Screen) -> str:
    """Read the recovery words from a file, or ask for them at the terminal without echo."""
    if path is not None:
        return read_text(path)
    if not can_prompt():
        raise UsageError(
            "No recovery words were given, and there is no terminal to ask for them.", "Give --phrase-file."
        )
    return ask_words(f"The {PHRASE_WORDS} recovery words: ")
