"""Run `recover --from` on simulated computers, and find out what a new computer gets from a medium."""

from __future__ import annotations

import io
from collections.abc import AsyncIterator, Hashable, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Final, TypeAlias
from unittest import mock

from blake3 import blake3
from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.home.create import RecoverySource, recovering
from capsa.api.recovery import find_source
from capsa.api.results import RecoveredHome
from capsa.api.snapshots.listing import list_snapshots
from capsa.api.snapshots.point_in_time import catalog_at
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.members.cards import ContactCard
from capsa.errors import CapsaError
from capsa.runtime import Entropy
from capsa.suppression import log_suppressed
from capsa.testing.swarm.targets.media import MediaSet, Medium
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, Command
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.world.sources import SeededEntropy

_TRIAL_SLOT: Final = "trial"
_TRIAL_SECONDS: Final = 3600.0
"""The time limit for a trial recovery from a medium.

It is long, because the read of each file that the medium lacks waits for the members, who are out of reach.
"""
_CONTENT_SIZE_MIN: Final = 15_000

File: TypeAlias = tuple[str, bytes]
"""A path, and the digest of its content."""


class Recovery(Struct):
    """The result of a trial recovery from a simulated backup target: what a new computer could read from it."""

    failure: str = ""
    """Why `recover` failed; empty if it did not."""
    is_complete: bool = False
    """Whether `recover` would have exited with status 0."""
    files: dict[File, VersionEntry] = {}
    """The versions that could be read."""
    removed: set[File] = set()
    """The versions that the recovered catalog shows as removed."""
    snapshots: dict[str, dict[File, VersionEntry]] = {}
    """The files of each snapshot that could be read completely, by its id."""


def file_of(version: VersionEntry) -> File:
    """Return a version's path and content digest, which identify it on every computer."""
    return version.key, version.digest


async def can_read(connection: CommandContext, version: VersionEntry) -> bool:
    """Whether a version can be read; raises a `ViolationError` for wrong bytes."""
    reader, out = connection.reader(listed=True), io.BytesIO()
    try:
        await reader.read(await reader.open(version.cap), out)
    except CapsaError as error:
        log_suppressed(error, reason="The result says that the version cannot be read.")
        return False
    if blake3(out.getvalue()).digest() != version.digest:
        violated(Invariant.RIGHT_BYTES, version.key)
    return True


async def recover_from(cluster: Cluster, home: str, place: str, connection: CommandContext) -> RecoveredHome:
    """Do as `recover --from PLACE`, in a data directory that the simulation has laid out already."""
    with _reading_sources(cluster, home, connection.entropy):
        source, card = await find_source(place, {}, cluster.grid.seeds[cluster.keys.owner], None)
        return await _recover(cluster, home, connection, card, source)


async def recover_from_members(cluster: Cluster, home: str, connection: CommandContext) -> RecoveredHome:
    """Do as `recover CARD`, in a data directory that the simulation has laid out already."""
    return await _recover(cluster, home, connection, cluster.card, None)


async def _recover(
    cluster: Cluster, home: str, connection: CommandContext, card: ContactCard, source: RecoverySource | None
) -> RecoveredHome:
    @asynccontextmanager
    async def connect_home(*arguments: object, **options: object) -> AsyncIterator[CommandContext]:
        yield connection

    entropy = cluster.grid.seeds[cluster.keys.owner]
    with mock.patch("capsa.api.home.create.connect_home", connect_home):
        async with recovering(connection.home.root, entropy, card, name=home, passphrase=None, source=source) as made:
            return made[1]


@contextmanager
def _reading_sources(cluster: Cluster, home: str, entropy: Entropy) -> Iterator[None]:
    """Let `recover --from` read the media of a simulated computer."""
    simulated = {
        "SystemPlaces": lambda: cluster.grid.places(home),
        "SystemClock": lambda: cluster.host(home).clock,
        "SystemEntropy": lambda: entropy,
    }
    with (
        mock.patch.multiple("capsa.api.targets.recovery", **simulated),  # type: ignore[call-overload]
        mock.patch.multiple("capsa.api.targets.other_stores", **simulated),  # type: ignore[call-overload]
    ):
        yield


async def enter_network_of(cluster: Cluster, home: str, place: str) -> bool:
    """Put a new computer into the network of the target at a place; return whether the owner has left that network."""
    if not cluster.has_moved:
        return False
    with _reading_sources(cluster, home, SeededEntropy(cluster.plan.seed, f"first look of {home}")):
        try:
            _, card = await find_source(place, {}, cluster.grid.seeds[cluster.keys.owner], None)
        except CapsaError as error:
            log_suppressed(error, reason="The recovery itself reports the error.")
            return False
    cluster.certify_in(home, card)
    return card.network != cluster.card.network


class Recoveries:
    """Recovers from copies of media, on computers that have no network and are thrown away afterwards."""

    def __init__(self, cluster: Cluster, shelf: MediaSet) -> None:
        self._cluster = cluster
        self._shelf = shelf
        self._known: dict[Hashable, Recovery] = {}
        self.computers = set[str]()
        """The computers that were used for a recovery."""

    async def of(self, copy: Medium) -> Recovery:
        """Return the result of a trial recovery from a medium. Results are cached by the medium's content."""
        if (fingerprint := (copy.fingerprint, self._cluster.card.network)) not in self._known:
            self._known[fingerprint] = await self._try(copy)
        return self._known[fingerprint]

    async def content_blocks(self, medium: Medium) -> set[bytes]:
        """Return the large blocks of the files that a medium would give a new computer if it had no damage."""
        cluster, versions = self._cluster, (await self.of(medium.copy())).files.values()
        # The medium is scanned first, because the oracle can only open blocks that a scan has found.
        cluster.disk_records.in_objects(medium.objects)
        blocks = (block for one in versions for block in cluster.oracle.blocks_of(one))
        return {one for one in blocks if len(cluster.disk_records.payloads[one]) >= _CONTENT_SIZE_MIN}

    async def _try(self, copy: Medium) -> Recovery:
        cluster = self._cluster
        home = cluster.add_computer(_TRIAL_SLOT)
        self.computers.add(home)
        cluster.lost.add(home)
        cluster.do_without_daemon(home)
        if cluster.plan.friends or cluster.has_moved:
            cluster.set_offline(home, offline=True)
        is_former = await enter_network_of(cluster, home, place := self._shelf.plug(copy, home))
        outcome = await cluster.command(Command(home, patience_s=_TRIAL_SECONDS), partial(self._read_all, home, place))
        if isinstance(outcome, Recovery):
            cluster.coverage.note(RareEvent.TARGET_RECOVERED)
            if cluster.has_moved:
                cluster.coverage.note(
                    RareEvent.MOVED_RECOVERED_FROM_DRAWER if is_former else RareEvent.MOVED_RECOVERED_FROM_TARGET
                )
            return outcome
        return Recovery(outcome.message if outcome else "the command did not end")

    async def _read_all(self, home: str, place: str, connection: CommandContext) -> Recovery:
        found = Recovery(is_complete=(await recover_from(self._cluster, home, place, connection)).complete)
        readable = dict[Cap, bool]()

        async def is_readable(version: VersionEntry) -> bool:
            if version.cap not in readable:
                readable[version.cap] = await can_read(connection, version)
            return readable[version.cap]

        async for view in (await connection.contents()).scan_all():
            found.files |= {file_of(one): one for one in view.versions if await is_readable(one)}
            found.removed |= {*map(file_of, view.removed)} - {*map(file_of, view.versions)}
        for snapshot in await list_snapshots(connection):
            try:
                contents = await (await catalog_at(connection, snapshot, snapshot.prefix)).shown()
                shown = [view.current async for view in contents.scan("") if view.current]
            except CapsaError as error:
                log_suppressed(error, reason="The snapshot does not count as recovered.")
                continue
            if all([await is_readable(one) for one in shown]):
                found.snapshots[snapshot.id] = {file_of(one): one for one in shown}
        return found
