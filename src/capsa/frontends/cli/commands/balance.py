"""`capsa balance`: compare how much this computer stores for other members with how much they store for you.

Other commands count differently: `status` counts the blocks of all owners, including yours, and the used capacity in
`peers` and `/metrics` also includes claims and interrupted uploads.

JSON: `kept_for` and `kept_by` (the total bytes stored for others, and by others for you), `here` and `own_computers`
(your bytes on this computer, and on your other computers), and `owners[{owner, name, kept_for, kept_by, limit, limited,
estimated}]`.

- `limit` is the owner's current [quota](settings.md#limits-for-owners) on this computer, and `limited` is true if it
  has been reached.
- `estimated` is true if one of the owner's computers is offline or not connected. That computer's figure then comes
  from its receipts, and lacks the bin and the files of your other computers.
"""

from __future__ import annotations

from argparse import Namespace
from typing import Final

from capsa.api.members.network import ask_balance
from capsa.api.results import Balance, OwnerBalance
from capsa.core.text.quantities import show_size
from capsa.frontends.cli.drawing.cells import cells, left
from capsa.frontends.cli.output import Screen, show_name
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "Each computer reports how much it stores for each owner: the encrypted, deduplicated data from all of that "
    "owner's computers, including snapshots and the bin. Both sides therefore see the same figure. For a computer "
    "that is offline, the figure is estimated from its storage receipts.\n\n"
    "An owner who has reached the quota ('owner_limit' in capsa.toml) cannot store more on this computer. Data that "
    "is already stored is kept."
)
EXAMPLES: Final = (
    ("capsa balance", "show how much each member stores for you, and you for them"),
    ("capsa --json balance | jq .kept_for", "print only the number of bytes that this computer stores for others"),
)
_ESTIMATED: Final = "* Estimated without the files of your other computers, because this node is offline."


async def main(options: Namespace, screen: Screen) -> None:
    """Print how much this computer stores for each other member, and how much that member stores in return."""
    async with connect_command(options, members=True) as context:
        balance = await ask_balance(context)
    screen.document(balance)
    screen.report("\n".join(balance_lines(balance)))


def balance_lines(balance: Balance) -> list[str]:
    """Format the bytes stored for and by other members: a line with the totals, then a line for each member."""
    names = [show_name(one.name, one.owner) for one in balance.owners]
    width = max(map(cells, names), default=0)
    about = "about " if any(one.estimated for one in balance.owners) else ""
    theirs = f"others keep {about}{show_size(balance.kept_by)} for you"
    if about and not balance.kept_by:
        theirs = "what they keep for you is not known now"
    return [
        f"You keep {show_size(balance.kept_for)} for others, {theirs}.",
        *(f"  {left(name, width)}  {_line(one)}" for name, one in zip(names, balance.owners, strict=True)),
        *([_ESTIMATED] if about else []),
    ]


def _line(one: OwnerBalance) -> str:
    limit = f" (limit {show_size(one.limit)})" if one.limit is not None else ""
    limited = f"; they get no more space{limit}" if one.limited else ""
    return f"you keep {show_size(one.kept_for):>8}, they keep {show_size(one.kept_by):>8}{'*' * one.estimated}{limited}"
