"""`capsa away`: announce that this computer will be offline, so that other nodes do not replace its copies.

`--until` takes a day, or a duration such as `3w`. The exit status is 7 if the node is not running.

JSON: `until` (or null), `told` (the number of other nodes that know of the absence)
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.api.members.network import announce_absence
from capsa.core.text.quantities import count_of
from capsa.core.text.times import show_return_day
from capsa.errors import UsageError
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "When a computer has been offline for 12 hours, the other nodes normally replace the copies that it holds. After "
    "this command they wait until the announced day, unless only one other copy is left. Run the command before you "
    "switch the computer off. The absence ends when this node starts again or the computer wakes from sleep. Without "
    "an option, the command shows the announced absence."
)
EXAMPLES: Final = (
    ("capsa away --until 2027-08-15", "announce that this computer is offline until that day"),
    ("capsa away --until 3w", "announce an absence of three weeks"),
    ("capsa away --back", "cancel the announced absence"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--until", metavar="DATE", help="when this computer will be back, at most 400 days ahead")
    parser.add_argument("--back", action="store_true", help="cancel the announced absence")


async def main(options: Namespace, screen: Screen) -> None:
    """Announce, cancel or show the period in which this computer will be offline."""
    if options.until is not None and (options.back or not options.until.strip()):
        raise UsageError("Give either a day or --back.", "Write it like --until 2027-08-15.")
    async with connect_command(options, members=True) as context:
        absence = await announce_absence(context, options.until or "", back=options.back)
    screen.document(absence)
    until = absence.until
    screen.say(
        f"This computer is away until {show_return_day(until.timestamp())}." if until else "No absence is announced."
    )
    if options.until or options.back:
        if absence.told:
            screen.note(
                f"{count_of(absence.told, 'other node knows', 'other nodes know')} it; the rest learn it from them."
            )
        else:
            screen.note("No other node was reached. Leave this one on until 'capsa peers' shows one that is alive.")
