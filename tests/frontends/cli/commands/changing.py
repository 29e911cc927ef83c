"""Change a folder while its backup runs."""

from __future__ import annotations

import asyncio
import itertools
import os

from capsa.api.home.connection import connect_home
from capsa.api.home.settings import read_settings
from capsa.api.keystore.unlock import unlock_with
from capsa.api.schedule.run import run_scheduled_backup
from capsa.client.scan import sources
from capsa.core.backup.history import FolderHistory
from capsa.core.schedule import RunOrder
from tests.frontends.cli.inprocess import run


def on_reading(patch, path, happens):
    """Have something happen after each piece that is read of a file."""
    real, inode = sources._fill, path.stat().st_ino

    def fill(stream, buffer):
        count = real(stream, buffer)
        if os.fstat(stream.fileno()).st_ino == inode:
            happens()
        return count

    patch.setattr(sources, "_fill", fill)


def keep_changing(patch, path, *, grows=False):
    counter = itertools.count(1)

    def change():
        with path.open("r+b") as file:
            file.write(b"%04d" % (number := next(counter)))
            file.truncate(path.stat().st_size + grows)
        os.utime(path, (number, number))

    on_reading(patch, path, change)


def store_changes(ann):
    """A run between two snapshots, as the node orders it for a watched folder."""

    async def store():
        async with connect_home(ann.home, unlock=unlock_with(None)) as connection:
            await run_scheduled_backup(
                connection, RunOrder("", read_settings(ann.home).keep[0], FolderHistory(kept=1.0), 0.0)
            )

    asyncio.run(store())


def reasons(ann):
    return " ".join(run(ann.home, "status", environment={"HOME": str(ann.folder)}).last["reasons"])
