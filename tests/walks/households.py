"""What a guide takes for granted: a network of running nodes, and real values in place of its made-up ones."""

from __future__ import annotations

from dataclasses import replace

from tests.walks.pages import Line

YES = {r"\[y/N\]": "y"}
"""The answer to every request for confirmation."""


def found_network(walker, founder, *members, copies=1):
    """Start a node without a passphrase on each of these machines, and wait until all of them see each other."""
    walker.set_up(founder, *members)
    type_lines(walker, founder, f"capsa init --name {founder.title()} --copies {copies} --no-passphrase", "capsa up")
    for name in members:
        join(walker, name, founder)
        type_lines(walker, name, "capsa up")
    for name in (founder, *members):
        wait_for_peers(walker, name, founder, *members)


def join(walker, name, inviter):
    type_lines(walker, inviter, "capsa invite > invite.txt")
    walker.carry("invite.txt", inviter, name)
    type_lines(walker, name, f"capsa join --name {name.title()} --no-passphrase --invite-file invite.txt")


def wait_for_peers(walker, on, *names):
    if others := [name.title() for name in names if name != on]:
        walker.type(on, Line("capsa peers", f"until {', '.join(others)} are alive"))


def type_lines(walker, on, *commands):
    """Type commands that must succeed, and return what the last one that ended has shown."""
    for command in commands:
        walker.type(on, Line(command, ""))
    return walker.typed[-1][2].shown


def with_values(blocks, values):
    """The blocks with the test's own hosts, paths or times in place of those on the page, which must all be there."""
    for made_up, real in values.items():
        assert any(made_up in block.text for block in blocks), made_up
        blocks = [replace(block, text=block.text.replace(made_up, real)) for block in blocks]
    return blocks
