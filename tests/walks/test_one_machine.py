"""The tutorial's network on one machine."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.walks.machines import Machine
from tests.walks.pages import ROOT, walk
from tests.walks.results import same_tree
from tests.walks.walking import walking


@pytest.mark.full
def test_a_newcomer_tries_it_out_on_one_machine(tmp_path: Path) -> None:
    here = Machine(tmp_path / "here")
    shutil.copytree(ROOT / "docs", here.folder / "docs")
    with walking({"here": here}) as walker:
        walker.walk(walk("one machine"))
        assert same_tree(here.folder / "docs", here.folder / "back" / "docs")
        assert [ended.code for ended in walker.interrupt("here")] == [0, 0]
