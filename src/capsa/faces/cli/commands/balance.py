"""`balance`: what this computer keeps for others, and they for it."""

from __future__ import annotations

from argparse import Namespace
from typing import Final

from capsa.api.members.network import ask_balance
from capsa.api.results import Balance, OwnerBalance
from capsa.core.text.quantities import show_size
from capsa.faces.cli.drawing.cells import cells, left
from capsa.faces.cli.output import Screen, show_name
from capsa.faces.cli.start import at_home

EXPLANATION: Final = (
    "Counts the copies of this computer's files on nodes of other owners. Equal content counts once. Removed files "
    "do not count, though others keep them in their bins. For very many files the size is an estimate.\n\n"
    "An owner who has reached the limit ('owner_limit' in capsa.toml) gets no more space here. What is stored stays."
)
EXAMPLES: Final = (
    ("capsa balance", "see who keeps how much for whom"),
    ("capsa --json balance | jq .kept_for", "print only the bytes that this computer keeps for others"),
)


async def main(options: Namespace, screen: Screen) -> None:
    """Tell how much this computer keeps for each other owner, and they for it."""
    async with at_home(options, members=True) as context:
        balance = await ask_balance(context)
    screen.document(balance)
    screen.result("\n".join(balance_lines(balance)))


def balance_lines(balance: Balance) -> list[str]:
    """Return the totals in a sentence, and a line for each owner."""
    names = [show_name(one.name, one.owner) for one in balance.owners]
    width = max(map(cells, names), default=0)
    return [
        f"You keep {show_size(balance.kept_for)} for others, others keep about {show_size(balance.kept_by)} for you.",
        *(f"  {left(name, width)}  {_line(one)}" for name, one in zip(names, balance.owners, strict=True)),
    ]


def _line(one: OwnerBalance) -> str:
    limit = f" (limit {show_size(one.limit)})" if one.limit is not None else ""
    limited = f"; they get no more space{limit}" if one.limited else ""
    return f"you keep {show_size(one.kept_for):>8}, they keep {show_size(one.kept_by):>8}{limited}"
