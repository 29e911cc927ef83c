"""Run the functions of `capsa.api` against a simulated node.

They get the node, the clock, entropy and workers from their `CommandContext`. Only the small files of commands, such as
settings, are stored in a real folder.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import Credentials, DataDirectory, HomeContents
from capsa.core.control.commands import Greet
from capsa.core.keys import OwnerKeys
from capsa.runtime import Clock
from capsa.testing.world.members import Grid, SimulatedClient


def create_data_directory(grid: Grid, name: str, root: Path) -> DataDirectory:
    """Create a simulated member's data directory in a real folder, without the node's database and block store."""
    config = grid.members[name].config
    entropy, device_seed = grid.seeds[config.owner], grid.seeds[config.node]
    credentials = Credentials(config.credentials, config.bootstrap)
    return DataDirectory.create(
        root, HomeContents(config.network, config.secret, entropy, device_seed, name, credentials)
    )


async def connect(client: SimulatedClient, home: DataDirectory, keys: OwnerKeys | None, clock: Clock) -> CommandContext:
    """Return the context for a command on a simulated node. If `keys` is None, the owner's keys are locked."""
    facts = await client.link.ask(Greet())
    simulated: tuple[Any, Any, Any] = client.host.workers, clock, client.host.entropy
    workers, time, entropy = simulated
    return CommandContext(home, client.link, facts, workers, keys, time, entropy, workers)
