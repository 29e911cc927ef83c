"""A shared access key that is added before the faults of a run, and removed amid them."""

from __future__ import annotations

from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.client.shared_keys import (
    check_removals_readable,
    read_shared_keys,
    record_key,
    record_removal,
    sync_with_hosts,
)
from capsa.core.access import SHARED_ID_PREFIX, AccessKey, Right
from capsa.errors import IncompleteError
from capsa.testing.swarm.servers.cluster import Servers
from capsa.testing.swarm.violations import Invariant, violated

_KEY: Final = AccessKey("app", SHARED_ID_PREFIX + "APP", "secret", (), frozenset((Right.READ,)), is_shared=True)


class SharedKeyTrial:
    """Checks that no host accepts a key whose removal it has confirmed, and that all hosts agree in the end."""

    def __init__(self, servers: Servers) -> None:
        self._servers = servers
        self._confirmed = set[str]()
        """The hosts that have confirmed the removal; empty until the key is removed."""

    async def add(self, connection: CommandContext) -> None:
        await record_key(connection.files().recorder, _KEY, connection.entropy)

    async def remove(self, connection: CommandContext) -> None:
        """Remove the key, unless that was done before."""
        if not self._confirmed:
            await record_removal(connection.files().recorder, _KEY.id)
            self._confirmed = set(self._servers.homes).difference(await sync_with_hosts(connection.link))

    async def check(self, *, is_healed: bool) -> None:
        """Ask every running host whether it accepts the key."""
        for home in (home for group in self._servers.groups for home in group):
            accepts = await self._servers.command(home, _accepts)
            if accepts and (home in self._confirmed or (is_healed and self._confirmed)):
                violated(Invariant.NOTHING_OLD, f"{home} accepts a removed access key")
            if is_healed and not accepts and not self._confirmed:
                violated(Invariant.READS_BACK, f"{home} refuses a shared access key")


async def _accepts(connection: CommandContext) -> bool:
    try:
        await check_removals_readable(contents := await connection.contents())
    except IncompleteError:
        return False
    return any(not one.is_removed for one in await read_shared_keys(contents, _KEY.id))
