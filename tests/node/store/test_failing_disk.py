"""A disk that fails under a node: commands say so, and what to do, before and after something is put."""

from __future__ import annotations

import asyncio
import errno
import os
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import Outcome, run
from capsa.stores.disk import SystemDisk, SystemFile
from tests.node.network import live, noise, write

pytestmark = pytest.mark.full


class Failing(SystemDisk):
    """A disk whose segments cannot be made durable any more while it is `broken`."""

    broken = False

    def open(self, name: str, *, create: bool = False) -> SystemFile:
        file = super().open(name, create=create)
        if name.startswith("store/segments/"):
            sync = file.sync

            def sync_or_fail() -> None:
                if self.broken:
                    raise OSError(errno.EIO, os.strerror(errno.EIO))
                sync()

            file.sync = sync_or_fail  # type: ignore[method-assign]
        return file


async def capsa(home: Path, *words: str) -> Outcome:
    """A command, as its user runs it."""
    return await asyncio.to_thread(run, home, *words)


async def test_a_store_that_turned_read_only_is_told_of_until_the_node_starts_anew(tmp_path: Path) -> None:
    disk = Failing(tmp_path / "ann")
    one, two = write(tmp_path / "one.bin", noise(3000, "one")), write(tmp_path / "two.bin", noise(3000, "two"))
    home = tmp_path / "ann"
    async with live(tmp_path, "ann bob", copies=1) as network:
        await network.down("ann")
        await network.up("ann", disk=lambda _: disk)
        await network.acquainted("ann", "bob")
        assert (await capsa(home, "put", str(one))).code == 0
        status = await capsa(home, "status")
        assert (status.code, status.last["health"], status.last["disk_failure"]) == (0, "ok", None)

        disk.broken = True
        put = await capsa(home, "put", str(two))
        assert (put.code, put.last["error"]["kind"]) == (1, "disk")
        status = await capsa(home, "status")
        assert (status.code, status.last["health"]) == (0, "degraded")
        assert "read-only" in status.last["disk_failure"]
        assert any("restart the node" in reason for reason in status.last["reasons"])
        doctor = await capsa(home, "doctor")
        [store] = [check for check in doctor.last["checks"] if check["name"] == "store"]
        assert (doctor.code, store["level"]) == (1, "error")
        assert "restart the node" in store["remedy"]
        assert (await capsa(home, "get", "one.bin", "-o", str(tmp_path / "out.bin"))).code == 0

        disk.broken = False
        assert (await capsa(home, "status")).last["disk_failure"], "nobody has looked at the disk yet"
        await network.down("ann")
        await network.up("ann", disk=lambda _: disk)
        await network.acquainted("ann", "bob")
        assert (await capsa(home, "put", str(two))).code == 0
        assert (await capsa(home, "status")).last["disk_failure"] is None
