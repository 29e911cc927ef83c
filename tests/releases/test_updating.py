"""A node of the previous release between its upgrade and its restart."""

from __future__ import annotations

import json
import shutil
from functools import partial
from pathlib import Path

import pytest

import capsa
from tests.releases.capsas import PREVIOUS, install, until


def has_finished_a_run(home):
    return json.loads((home / "kept.json").read_text())["folders"]["photos"]["kept"] > 0


@pytest.mark.big
def test_a_node_goes_on_backing_up_between_an_upgrade_and_its_restart(tmp_path):
    home, photos, code = tmp_path / "ann", tmp_path / "photos", tmp_path / "installed" / "src" / "capsa"
    installed = install(PREVIOUS, tmp_path / "installed")
    installed.ask(home, "init", "--copies", "0", "--no-passphrase")
    (home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{photos}"\nevery = "1min"\n')
    photos.mkdir()
    (photos / "sea").write_text("the sea")
    with installed.up(home, "--http", "off"):
        until(lambda: installed.run(home, "info", "photos/sea").code == 0, "the first run")
        until(partial(has_finished_a_run, home), "the end of the first run, whose process still imports modules")
        code.rename(tmp_path / "replaced")
        shutil.copytree(Path(capsa.__file__).parent, code)
        (photos / "hill").write_text("a hill")
        until(lambda: installed.run(home, "info", "photos/hill").code == 0, "a run after the upgrade")
