"""Make a snapshot without the command line."""

from __future__ import annotations

from pathlib import Path

from capsa.api.home.connection import connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.api.snapshots.create import make_snapshot


async def take(home: Path, prefix: str, name: str) -> None:
    """Make a snapshot."""
    async with connect_home(home, unlock=unlock_with(None)) as connection:
        await make_snapshot(connection, prefix, name)
