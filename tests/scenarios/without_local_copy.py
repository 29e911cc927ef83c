"""A family whose home keeps no local copy."""

from __future__ import annotations

from functools import partial

import pytest

from capsa.client.scan.jobs import Job, PutOptions
from capsa.client.scan.sources import Fingerprint
from capsa.core.control.status import Status
from capsa.testing.world.members import Content
from tests.scenarios.friends import Friends

MIB = 1024 * 1024
FILM = 200_000
REST = 30_000
"""More than the catalog and other tiny blocks take."""
full = partial(pytest.param, marks=pytest.mark.full)


class Family(Friends):
    """Ann backs up a folder, in which no file was changed a moment ago."""

    def write(self, **sizes):
        for path, size in sizes.items():
            self.files[path] = (self.world.rng.randbytes(size), 1)

    async def back_up(self, **options):
        def open_file(data, fingerprint):
            source = Content(data)
            source.fingerprint, source.mtime_ns = fingerprint, fingerprint.mtime_ns
            self.read += 1
            return source

        jobs, self.read = [], 0
        for path, (data, second) in self.files.items():
            found = Fingerprint(len(data), second * 10**10, 1, 1, 1, 0o644)
            jobs.append(Job(path, partial(open_file, data, found), len(data), fingerprint=found))
        how = PutOptions(**{"local_copy": False, "new_version": True, **options})
        stored = await self.at("ann", lambda home: home.files().put(jobs, how))
        assert [one.error for one in stored] == [None] * len(jobs)
        return {one.path: one for one in stored}

    async def status(self, name="ann"):
        return await self.at(name, lambda home: home.link.ask(Status()))

    async def is_freed(self):
        status = await self.status()
        assert (status.underreplicated, status.damaged) == (0, 0)
        return status.size_bytes < REST

    async def check_content(self):
        for path in self.files:
            assert await self.can_read("ann", path)

    def leave_free(self, size):
        disk = self.grid.host("ann").disk
        disk.capacity += size - disk.space()[0]
        return disk

    async def switch_on(self, name):
        self.grid.start(name)
        await self.grid.wait_connected()
