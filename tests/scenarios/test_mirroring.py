"""Devices whose views follow folders: each takes out only what it stored from its own."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.api.files.after_put import Mirror
from capsa.api.files.put_run import PutRun
from capsa.api.files.sources import PutSources
from capsa.client.commit.removal import Removed
from capsa.client.scan.exclusions import Exclusions
from capsa.client.scan.jobs import PutOptions, ignore_progress
from capsa.client.scan.mounts import ScanLimits
from capsa.core.files.mirror import MirrorLimit
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.scenarios.devices import agree, settle_again


async def mirror(grid: Grid, name: str, folder: Path) -> list[str]:
    """Store a folder of a device under `shared`, and take out what is no longer there; the keys that went."""

    async def work(client: SimulatedClient) -> list[str]:
        sources = PutSources([str(folder)], "shared", Exclusions((), [str(folder)]), ScanLimits())
        run = PutRun(sources, PutOptions(new_version=True))
        async for _ in run.put(client.files, ignore_progress):
            pass
        removals = Mirror(client.files, sources, MirrorLimit()).carry_out(no_snapshot)
        return [one.path async for one in removals if isinstance(one, Removed)]

    return await grid.run(name, work)


async def no_snapshot() -> None:
    """In place of a snapshot."""


@pytest.mark.full
def test_two_devices_mirror_different_folders_into_one_prefix(tmp_path: Path) -> None:
    folders = {"ann": tmp_path / "ann", "desk": tmp_path / "desk"}
    for name, folder in folders.items():
        folder.mkdir()
        for file in (name, "both", f"{name} too"):
            (folder / file).write_text("both" if file == "both" else name)

    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"], copies=2)
        await grid.gather()
        await settle_again(grid, "desk", of="ann", via="ben")
        assert await mirror(grid, "ann", folders["ann"]) == []
        await agree(grid, "ann", "desk")
        assert await mirror(grid, "desk", folders["desk"]) == []
        for name, folder in folders.items():
            (folder / f"{name} too").unlink()
        (folders["desk"] / "both").unlink()  # it was stored by the other
        await agree(grid, "ann", "desk")
        assert await mirror(grid, "desk", folders["desk"]) == ["shared/desk too"]
        assert await mirror(grid, "ann", folders["ann"]) == ["shared/ann too"]
        assert list(await agree(grid, "ann", "desk")) == ["shared/ann", "shared/both", "shared/desk"]

    simulate(main, 0)
