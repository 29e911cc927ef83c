"""The manual's recipe for a backup of every night, as it stands on the page."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.node.network import noise
from tests.walks.lan import lan
from tests.walks.pages import ROOT, Line, walk
from tests.walks.test_three_machines import answers, same_tree
from tests.walks.walking import walking

_SETTINGS = re.compile(r"^# Back up every night\n.*?^```toml\n(.*?)^```", re.DOTALL | re.MULTILINE)
_LOOKS = 300


@pytest.mark.big
def test_ten_lines_store_a_folder_every_night_and_bring_a_day_back(tmp_path: Path) -> None:
    settings = _SETTINGS.search((ROOT / "docs" / "backup.md").read_text("utf-8"))
    assert settings is not None
    with lan(tmp_path) as street:
        ann = street.machine("ann", answers("ann"))
        (ann.folder / "photos" / "2024").mkdir(parents=True)
        (ann.folder / "photos" / "2024" / "sea.jpg").write_bytes(noise(2_000_000))
        with walking({"ann": ann}) as walker:
            walker.set_up("ann")
            walker.type("ann", Line("capsa --home home init --name Ann --copies 0", ""))
            _add(ann.folder / ".bashrc", 'export CAPSA_HOME="$HOME/home"\n')
            walker.type("ann", Line("capsa up", ""))
            _add(ann.folder / "home" / "capsa.toml", settings[1])
            [block] = walk("every night")
            unlock, *lines = block.lines
            walker.type("ann", unlock)
            for _ in range(_LOOKS):  # until it is stored
                if "1 file" in walker.run("ann", "capsa snapshots photos").shown:
                    break
            for line in lines:
                walker.type("ann", line)
        assert same_tree(ann.folder / "photos", ann.folder / "back" / "photos")


def _add(path: Path, text: str) -> None:
    with path.open("a", encoding="utf-8") as file:
        file.write(text)
