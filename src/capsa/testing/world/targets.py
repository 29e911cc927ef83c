"""Commands for targets on simulated drives. The addresses of `capsa.api.targets` are paths of the real machine."""

from __future__ import annotations

from capsa.api.home.connection import CommandContext
from capsa.api.targets.tasks import run_task
from capsa.client.catalog.recovery import recover
from capsa.core.control.targets import AddTarget, TargetWork, Task
from capsa.core.targets.layout import parity_path
from capsa.core.targets.state import state_key
from capsa.testing.world.places import address_of


async def add_drive(connection: CommandContext, mount: str, *, bin_days: int = 0) -> str:
    """Do as `target add` with the drive at a mount point; return the target's id."""
    request = AddTarget(address_of(mount), state_key(connection.keys), bin_days=bin_days, in_its_place=True)
    return (await connection.link.ask(request)).line.id


async def recover_from_drive(connection: CommandContext, mount: str) -> TargetWork:
    """Do as `recover --from` with the drive at a mount point, on a new computer."""
    done = await run_task(connection, Task.RECOVER, await add_drive(connection, mount))
    await recover(connection.link, connection.owner())
    return done


def parity_file_of(name: str) -> str:
    """Return the name of the file on a target that holds the redundancy for a segment or a state file."""
    folder, target, path = name.split("/", 2)
    return f"{folder}/{target}/{parity_path(path)}"
