"""The owner's maintenance commands, such as repair and compaction. Each action returns whether it took effect."""

from __future__ import annotations

import random
from functools import partial

from capsa.api.copies.compaction import Compaction, compact
from capsa.api.copies.reconciliation import repair_copies
from capsa.api.copies.verification import CopyReport, verify_copies
from capsa.api.home.connection import CommandContext
from capsa.api.members.choices import set_copies
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, Command, now
from capsa.testing.swarm.years.model import Model


class Upkeep:
    """Verifies, repairs and compacts, and changes the number of copies."""

    def __init__(self, cluster: Cluster, model: Model) -> None:
        self._cluster = cluster
        self._model = model

    async def notice_losses(self, home: str) -> None:
        """Run `verify --deep` if data was lost that a computer had no chance to notice. All members must be online."""
        cluster, model, begun = self._cluster, self._model, now()
        if model.is_verified(home):
            return
        report = await cluster.command(Command(home), partial(verify_copies, deep=True))
        if isinstance(report, CopyReport):
            model.note_verified(home, begun)
        elif cluster.is_complete(home):
            violated(Invariant.LOSS_TOLD, f"{home} cannot verify: {report!r}")

    async def repair(self, how: Command, rng: random.Random) -> bool:
        """Run `repair`."""
        return isinstance(await self._cluster.command(how, repair_copies), CopyReport)

    async def compact(self, how: Command, rng: random.Random) -> bool:
        """Run `compact`, with or without `--all`; it takes effect if a pack is rewritten."""
        done = await self._cluster.command(how, partial(compact, puts=rng.random() < 0.5))
        return isinstance(done, Compaction) and done.rewritten > 0

    async def change_copies(self, how: Command, rng: random.Random, number: int | None = None) -> bool:
        """Run `copies` with a number; by default with 2 where one copy is wanted, and else with 1."""
        cluster = self._cluster

        async def work(connection: CommandContext) -> bool:
            before = connection.facts.copies
            after = (await set_copies(connection, number or (2 if before == 1 else 1))).copies
            cluster.copies.add(after)
            if after < before:
                self._model.lower_copies(after + 1)
            return True

        return await cluster.command(Command(how.home), work) is True


async def wanted_copies(connection: CommandContext) -> int:
    """Return the owner's number of remote copies."""
    return connection.facts.copies
