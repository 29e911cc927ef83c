"""`capsa drill`: run a test restore, to check that a new computer could recover the files.

Damage on any connected target fails the drill. A target that is outdated or not connected determines the outcome only
if nothing else has passed. Up to 1,000 files that an earlier drill found to be lost are tested in addition to the
sample.

At a terminal, the drill asks for your recovery words, and exits with status 2 if they are wrong. It also connects to
the addresses on the last recovery kit that was made on this computer, and tells you if you should print a new kit.

A running node performs a drill every 30 days, provided that the keys are unlocked or in the keychain. The [setting
`drill`](settings.md#capsatoml) limits its size. This automatic drill pauses while a backup runs. If holders are
offline, the node retries the missing data every hour. If data is lost, or is still missing after a week of retries,
`status` reports a problem, and the node repeats the drill daily until it passes.

A drill has one of these outcomes:

- `passed` (exit status 0): Everything that was tested could be restored.
- `empty` (exit status 0): Nothing is stored.
- `waiting` (exit status 4): Some data is still only on this computer or its targets.
- `no_copies` (exit status 4): All files were stored with `--copies 0`.
- `lost` (exit status 5): All computers answered, and none of them has an intact copy of some data.
- `unreachable` (exit status 6): Some data was not found, but a computer that did not answer may have it.
- `alone` (exit status 6): The network has no other computer.
- `absent` (exit status 6): The network has no other computer, and no target is connected. The node tries again the next
  day, and reports no problem.

JSON: first a line for each item that a recovery would miss, with `key` (empty for a catalog or file list), `reason` (an
outcome), `snapshot` (if the file is only in that snapshot) and `target` (if a target lacks the item). The last line is
a summary:

- `outcome, snapshots, missing, words_checked`: The outcome, the numbers of snapshots and of missing items, and whether
  the words were checked.
- `stored`, `files`, `size`: The number of stored versions; the number and size of the files that were restored.
- `silent[]`: The nodes that did not answer.
- `kit`: `reachable`, `unreachable`, `outdated` or `unknown`.
- `targets[]`, `partial_targets[]`, `absent_targets[]`: The targets that passed, those of them that lack files of your
  other computers, and those that were not connected. Empty lists are left out.
- `lost_catalogs[]`: Present if the outcome is `lost` only because [these computers' catalogs are
  lost](recovery.md#lost-catalogs).
"""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from typing import Final

from msgspec.structs import asdict, replace

from capsa.api.drill.run import drill
from capsa.core.drill import Drill, Miss, Outcome
from capsa.core.health.lost_catalogs import warn_of_lost_catalogs
from capsa.core.text.quantities import count_of, join, show_size
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.inputs import read_text
from capsa.frontends.cli.keys.prompts import ask_words, can_prompt
from capsa.frontends.cli.options import add_passphrase_options, expanded
from capsa.frontends.cli.output import Screen, is_terminal, one_line
from capsa.frontends.cli.runner import run
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.targets import without_empty

EXPLANATION: Final = (
    "A drill is a test restore. It fetches your catalog, your snapshots and a random sample of at most 200 MB from "
    "the other members, as a new computer would, and verifies them. It then does the same with each connected target. "
    "Local copies are not used, and the fetched data is discarded. At a terminal, the command also asks for your "
    "recovery words to check them. Your node runs a drill automatically once a month.\n\n"
    "The exit status is 0 if everything could be fetched, 4 if some files are still waiting for copies, and 5 if some "
    "files are lost or damaged. It is 6 if computers that may hold the files are offline, or if you have only targets "
    "and none is connected."
)
EXAMPLES: Final = (
    ("capsa drill", "test the recovery of a random sample"),
    ("capsa drill --all", "test the recovery of everything, including older versions and snapshots"),
)

_REASONS: Final = {
    Outcome.LOST: "lost or damaged on the other computers",
    Outcome.UNREACHABLE: "on no computer that answers",
    Outcome.WAITING: "only on this computer or its targets so far",
    Outcome.NO_COPIES: "stored without copies",
}
_TARGET_REASONS: Final = {
    Outcome.LOST: "lost or damaged on {}",
    Outcome.UNREACHABLE: "could not be read from {}",
    Outcome.WAITING: "not on {} yet",
}
_TARGET_CONCLUSIONS: Final = {
    Outcome.WAITING: "No connected target is up to date. Run 'capsa target sync', then repeat the drill.",
    Outcome.UNREACHABLE: "The drill is inconclusive. Check that the target is connected, and repeat the drill.",
    Outcome.LOST: (
        "The drill failed. Run 'capsa repair' on each computer that backs up to the target, and store again what it "
        "finds lost."
    ),
}
_CONCLUSIONS: Final = {
    Outcome.ABSENT: (Exit.UNREACHABLE, "The drill is inconclusive. Connect a target, and repeat the drill."),
    Outcome.PASSED: (Exit.DONE, "The drill passed."),
    Outcome.EMPTY: (Exit.DONE, "Nothing is stored yet, so there is nothing to test."),
    Outcome.ALONE: (Exit.UNREACHABLE, "No other computer is in your network, so nothing could be recovered."),
    Outcome.NO_COPIES: (Exit.FEWER_COPIES, "Your files were stored without copies, so none could be recovered."),
    Outcome.WAITING: (Exit.FEWER_COPIES, "Some copies are still to be made. Run 'capsa wait', then drill again."),
    Outcome.UNREACHABLE: (Exit.UNREACHABLE, "The drill is inconclusive. Repeat it when more computers are online."),
    Outcome.LOST: (Exit.INTEGRITY, "The drill failed. Run 'capsa repair', and store again what it finds lost."),
}
_KITS: Final = {
    "unreachable": "No member answers at the addresses on your kit. If they are on, print a new one: 'capsa kit'.",
    "outdated": "Your network or its secret has changed since your kit was made. Print a new one: 'capsa kit'.",
}


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--all", action="store_true", help="fetch everything instead of a sample")
    parser.add_argument(
        "--phrase-file",
        type=expanded,
        metavar="FILE",
        help="check the 24 recovery words in this file ('-' for stdin) instead of asking",
    )
    add_passphrase_options(parser)


def main(options: Namespace, screen: Screen) -> Exit:
    """Run a test restore, and print each file that could not be recovered and a summary."""
    words = None if options.phrase_file is None else read_text(options.phrase_file)
    if words is None and not options.json and is_terminal(sys.stdin) and can_prompt():
        words = ask_words("Type the 24 recovery words from your paper, or press Enter to skip: ").strip() or None
    done = run(_drill(options, screen, words))
    summary = asdict(replace(done, missed=()))
    screen.document(without_empty(summary, "missed", "targets", "absent_targets", "lost_catalogs", "partial_targets"))
    if done.files:
        lists = f", and the lists of {count_of(done.snapshots, 'snapshot')}" if done.snapshots else ""
        screen.say(f"{done.files:,} of {count_of(done.stored, 'file')} fetched ({show_size(done.size)}){lists}.")
    if done.targets and not done.lost_catalogs:
        screen.say(one_line(f"A new computer could recover from {join(done.targets)} with your recovery words alone."))
    if done.partial_targets:
        names = join(done.partial_targets)
        screen.say(
            one_line(f"This computer's files came back from {names}, but not all of your other computers' are there.")
        )
    if done.absent_targets:
        screen.note(one_line(f"Not tried, since not connected or not readable: {join(done.absent_targets)}."))
    if done.words_checked:
        screen.say("Your recovery words are right.")
    if done.outcome is Outcome.UNREACHABLE and done.silent:
        screen.note(f"No answer from {one_line(', '.join(done.silent))}.")
    if done.kit in _KITS and done.outcome not in (Outcome.ALONE, Outcome.ABSENT):
        screen.note(_KITS[done.kit])
    code, sentence = _CONCLUSIONS[done.outcome]
    if any(miss.target for miss in done.missed):
        sentence = _TARGET_CONCLUSIONS.get(done.outcome, sentence)
    for warning in warn_of_lost_catalogs(done.lost_catalogs):
        sentence = f"The drill failed. {one_line(warning)}"
    (screen.note if code else screen.say)(sentence)
    return code


async def _drill(options: Namespace, screen: Screen, words: str | None) -> Drill:
    with Progress(screen, "drill") as progress:

        def show(miss: Miss) -> None:
            screen.document(without_empty(asdict(miss), "target"))
            reason = _TARGET_REASONS[miss.reason].format(miss.target) if miss.target else _REASONS[miss.reason]
            where = f" in the snapshot {miss.snapshot}" if miss.snapshot else ""
            screen.say(one_line(f"{miss.key or 'the catalog'}{where}: {reason}"))

        async with connect_command(options, keys=True, members=True) as context:
            return await drill(context, everything=options.all, words=words, on_miss=show, progress=progress)
