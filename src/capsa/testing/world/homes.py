"""Let the functions of `capsa.api` work on a simulated home.

They find the node, the clock, chance and threads in their `CommandContext`. Only the small files that commands keep
beside them, such as settings and notes, lie in a real folder.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import Credentials, DataDirectory, HomeContents
from capsa.core.control.commands import Greet, Greeted
from capsa.core.keys import OwnerKeys
from capsa.runtime import Clock
from capsa.testing.world.members import Circle, SimulatedClient


def lay_out_home(circle: Circle, name: str, root: Path) -> DataDirectory:
    """Make a member's home in a real folder, without its state and its store."""
    config = circle.members[name].config
    entropy, device_seed = circle.seeds[config.owner], circle.seeds[config.node]
    credentials = Credentials(config.credentials, config.bootstrap)
    return DataDirectory.create(
        root, HomeContents(config.network, config.secret, entropy, device_seed, name, credentials)
    )


async def connect(client: SimulatedClient, home: DataDirectory, keys: OwnerKeys | None, clock: Clock) -> CommandContext:
    """Return a command's connection to its home; without `keys`, they are locked. `clock` is that of the machine."""
    facts = await client.link.ask(Greet(), Greeted)
    simulated: tuple[Any, Any, Any] = client.host.workers, clock, client.host.entropy
    workers, time, entropy = simulated
    return CommandContext(home, client.link, facts, workers, keys, time, entropy, workers)
