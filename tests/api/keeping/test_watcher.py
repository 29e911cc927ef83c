"""What the process that notices changes tells, of events that are made up."""

from __future__ import annotations

from pathlib import Path
from typing import Self

import pytest

from capsa.api.keeping.watcher import watch_folder


class Events:
    """Those of the library: the node writes in its home, then somebody adds a photo; then the system fails."""

    def __init__(self, folders: list[str], *_: object) -> None:
        self._changes = [{(1, f"{folders[0]}/home/state.db")}, {(1, f"{folders[0]}/sea.jpg")}]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def watch(self, *_: object) -> set[tuple[int, str]]:
        if not self._changes:
            raise OSError("no more events")
        return self._changes.pop(0)


def test_what_the_node_writes_itself_is_no_change_whatever_links_lead_there(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    disk, link = tmp_path / "disk", tmp_path / "link"
    disk.mkdir()
    link.symlink_to(disk)
    watch_folder(Events, 7, str(link), (f"{disk}/home/",))
    began, photo, failure = capfd.readouterr().out.splitlines()
    assert (began, photo) == ("7", "7")
    assert "no more events" in failure
