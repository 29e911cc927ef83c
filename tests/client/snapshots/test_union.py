"""Snapshots of several folders are read as one."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.client.listings.snapshots import open_snapshots
from tests.client.snapshots.archives import archive


@pytest.mark.gate
async def test_of_each_folder_the_newest_snapshot_tells(tmp_path: Path) -> None:
    async with archive(tmp_path, "ann") as (_, home):
        for path in ("a", "docs/one", "docs/two", "photos/one"):
            await home.put(path, path, 100)
        whole = await home.service.make()
        await home.remove("docs/one")
        await home.remove("photos/one")
        await home.put("docs/three", "three", 100)
        docs = await home.service.make("docs")
        contents = await open_snapshots(home.client.link, [whole, docs])
        assert [view.path async for view in contents.scan()] == ["a", "docs/three", "docs/two", "photos/one"]
        assert [view.path async for view in contents.scan("docs/")] == ["docs/three", "docs/two"]
        assert (await contents.look_up("docs/one")).current is None
