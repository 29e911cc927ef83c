"""Check garbage collection at the end of a run: the owner removes everything, and holders must become nearly empty."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from capsa.api.copies.reconciliation import repair_copies
from capsa.api.files.remove import Removal
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import list_snapshots
from capsa.errors import CapsaError
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, Command
from capsa.testing.swarm.years.conditions import Conditions
from capsa.testing.swarm.years.model import Model
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.swarm.years.restores import Restores

_METADATA_SIZE_MAX: Final = 8000
"""Bytes that a holder may keep for each computer besides its newest catalog, such as the settings of backups."""
_PACK_SIZE_MIN: Final = 16 * 1024
_EXPIRIES_MAX: Final = 5


class Clearance:
    """Removes all files and then all snapshots, and checks that their space is freed."""

    def __init__(self, cluster: Cluster, model: Model, conditions: Conditions, restores: Restores) -> None:
        self._cluster = cluster
        self._model = model
        self._conditions = conditions
        self._restores = restores

    async def check(self, rng: random.Random) -> None:
        """Raise a `ViolationError` if snapshots do not outlive the files, or if data outlives both."""
        cluster, model, home = self._cluster, self._model, self._cluster.in_use[-1]
        with model.removing(home, model.ledger.paths, of=cluster.computers):
            await self._run(home, _remove_files)
        await self._conditions.expire_bins(days=31)
        await self._restores.restore_all(Command(home), rng)
        model.check()
        await self._run(home, _forget_all)
        # Only `--release-unneeded` frees the claims of revoked computers; else two repairs a week apart must suffice.
        at_once = cluster.computers != cluster.in_use or rng.random() < 0.5
        for expiry in range(_EXPIRIES_MAX):
            for one in cluster.in_use if expiry < 2 else ():
                await self._run(one, partial(repair_copies, release_unneeded=at_once))
            await self._conditions.expire_bins(days=31)
            if not (left := self._left()):
                cluster.coverage.note(RareEvent.EMPTIED)
                return
        violated(Invariant.SPACE_RETURNS, f"after two repairs{' with --release-unneeded' * at_once}, {left}")

    async def _run(self, home: str, work: Callable[[CommandContext], Awaitable[object]]) -> None:
        outcome = await self._cluster.command(Command(home), work)
        if outcome is None or isinstance(outcome, CapsaError):
            violated(Invariant.SPACE_RETURNS, f"{home} cannot remove everything: {outcome!r}")

    def _left(self) -> str:
        """Describe a holder that is not nearly empty, if there is one. The catalog stays: it has the tombstones."""
        cluster = self._cluster
        catalog = cluster.data_view(cluster.members).catalog_pages()
        for home in cluster.members:
            sizes = sorted(
                len(cluster.disk_records.payloads[block]) for block in cluster.data_of(home).blocks - catalog
            )
            if sum(sizes) > _METADATA_SIZE_MAX * len(cluster.computers) or max(sizes, default=0) >= _PACK_SIZE_MIN:
                return f"{home} keeps {sum(sizes)} bytes in {len(sizes)} blocks, the largest of {sizes[-1]}"
        return ""


async def _remove_files(connection: CommandContext) -> object:
    return [one async for one in Removal(["."], version=None, recursive=True).run(connection)]


async def _forget_all(connection: CommandContext) -> object:
    ids = [one.id for one in await list_snapshots(connection)]
    return ids and await forget_snapshots(connection, SnapshotChoice(ids))
