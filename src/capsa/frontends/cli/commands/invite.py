"""`capsa invite`: print a one-time token with which another person can join the network.

The command warns if the invite may not work from another household, and says what to do. That is the case if the invite
has no address, or only loopback, private or IPv6 addresses. The addresses are not tested; `doctor` does that.

JSON: `invite, expires, warning` (empty if there is none)
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Final

from capsa.advice import Advice, advise, join_advice
from capsa.api.home.connection import CommandContext
from capsa.api.home.router import ask_router
from capsa.api.members.network import make_invite
from capsa.api.members.reach import Reach
from capsa.core.text.quantities import parse_duration, show_seconds
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.start import connect_command
from capsa.frontends.service.homes import installed_service

EXPLANATION: Final = (
    "An invite can be used once, by anyone who has it, so send it over a private channel. You do not have to be "
    "online when it is used, because any member's node can accept the new member.\n\n"
    "To back up with a friend, first start your node with 'capsa up --map-port on', which also asks your router to "
    "forward its port. Then create an invite in a second terminal. Your friend runs 'capsa join' and 'capsa up'. "
    "If your node runs as a service, use 'capsa service install -- --map-port on' instead of starting it. "
    "'capsa copies' shows and changes on how many other computers your files are stored."
)
EXAMPLES: Final = (
    ("capsa invite", "print an invite for one person, valid for two days"),
    ("capsa invite --expires 2h > invite.txt", "write an invite to a file, valid for two hours"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--expires", default="48h", metavar="TIME", help="how long the invite is valid (default 48h)")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Print an invite for one person."""
    seconds = parse_duration(options.expires)
    async with connect_command(options, keys=True) as context:
        made, reach = await make_invite(context, seconds)
        warning = join_advice(made.warning, await _advise_on_reach(context, reach)).text if made.warning else ""
        copies = context.facts.copies
    screen.document(made)
    screen.result(made.invite)
    screen.note(f"This invite lets one person join within {show_seconds(seconds)}. Send it over a private channel.")
    # `capsa init` chooses one copy without asking, so the user may not know that more are possible.
    if copies == 1:
        more = advise("Your files get one remote copy. Once two friends have joined, `capsa copies 2` adds another.")
        screen.note(more.text)
    screen.note(advise("The person installs capsa, runs `capsa join`, and pastes the invite.").text)
    if not copies:
        screen.note(advise("Your files are not copied to other computers. To change that, run `capsa copies 1`.").text)
    if warning:
        screen.note(warning)


async def _advise_on_reach(connection: CommandContext, reach: Reach) -> Advice:
    """Return advice on making this node reachable, so that an invite works from another household."""
    root = connection.home.root
    if not connection.facts.serving:
        if installed_service(root):
            return advise("Start your node with `capsa service start`. Then make a new invite.")
        return advise(
            "Start your node with `capsa up`. For a person in another household, use `capsa up --map-port on`, which "
            "asks your router to forward a port. Then make a new invite while the node runs."
        )
    if reach in ("nowhere", "computer"):
        return join_advice(
            "Check that this computer is connected to a network, and have your node listen on all its addresses.",
            _advise_reinstall(root, "--listen", "0.0.0.0")
            or advise("Run `capsa stop`, and then `capsa up --listen 0.0.0.0`."),
            advise("Add --map-port on for a person in another household. Then make a new invite."),
        )
    router = await ask_router(connection)
    if router.state == "open":
        return join_advice(router.sentence, router.advice)
    if router.map_port:
        return join_advice(router.sentence, router.advice, "Make a new invite when the router forwards a port.")
    return join_advice(
        "capsa can ask your router to forward a port.",
        _advise_reinstall(root, "--map-port", "on") or advise("Run `capsa stop`, and then `capsa up --map-port on`."),
        'Or choose "Ask the router" under Settings in the web UI. Then make a new invite.',
    )


def _advise_reinstall(root: Path, *options: str) -> Advice:
    """Return advice on reinstalling the node's service with more options of `capsa up`; empty if none is installed."""
    if installed_service(root, system=True):
        how = advise("As root, run `capsa service install --system --home={root} {added}`.", root=root, added=options)
    elif installed_service(root):
        how = advise("Run `capsa service install {added}`.", added=options)
    else:
        return Advice()
    return how + "If you installed the service with other options, repeat them."
