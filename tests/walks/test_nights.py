"""The manual's recipe for a backup of every night, as it stands on the page."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.node.network import noise
from tests.walks.lan import lan
from tests.walks.pages import Line, walk
from tests.walks.test_three_machines import answers, same_tree
from tests.walks.walking import walking


@pytest.mark.big
def test_ten_lines_store_a_folder_every_night_and_bring_a_day_back(tmp_path: Path) -> None:
    with lan(tmp_path) as street:
        ann = street.machine("ann", answers("ann"))
        (ann.folder / "photos" / "2024").mkdir(parents=True)
        (ann.folder / "photos" / "2024" / "sea.jpg").write_bytes(noise(2_000_000))
        with walking({"ann": ann}) as walker:
            walker.set_up("ann")
            walker.type("ann", Line("capsa --home home init --name Ann --copies 0 --no-passphrase", ""))
            _add(ann.folder / ".bashrc", 'export CAPSA_HOME="$HOME/home"\n')
            walker.type("ann", Line("capsa up", ""))
            [block] = walk("every night")
            assert len(block.lines) <= 10
            for line in block.lines:
                walker.type("ann", line)
        assert 'at = "03:00"' in (ann.folder / "home" / "capsa.toml").read_text()
        assert same_tree(ann.folder / "photos", ann.folder / "back" / "photos")


def _add(path: Path, text: str) -> None:
    with path.open("a", encoding="utf-8") as file:
        file.write(text)
