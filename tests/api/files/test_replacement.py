"""Making way: what goes for files of a put, and what does not."""

from __future__ import annotations

from pathlib import Path

from capsa.api.files.put_run import ClashResolver
from capsa.api.results import RemovedFile
from capsa.client.commit.changes import ClashError
from tests.node.network import live, noise, write


async def test_what_another_command_stored_in_the_place_of_a_file_stays(tmp_path: Path) -> None:
    source = write(tmp_path / "x", noise(50))
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        await ann.put(source, "notes/today")
        told: list[RemovedFile] = []
        way = ClashResolver(ann.files.remover, lambda path: True, told.append)
        assert await way.resolve("notes/tomorrow", ClashError("notes/tomorrow", "notes")) is None
        assert (way.paths, told) == ({"notes/tomorrow"}, [])
        view = await (await ann.files.catalog.contents()).look_up("notes/today")
        assert view.current is not None
