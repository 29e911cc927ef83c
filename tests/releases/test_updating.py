"""Real nodes of a release while they are updated: what waits for them, and what goes on."""

from __future__ import annotations

import json
import shutil
from functools import partial
from pathlib import Path

import pytest

import capsa
from tests.releases.capsas import COMMITS, FIRST, TODAY, install, released, until
from tests.releases.networks import Network, mixed_network


def waits_for(network: Network, name: str, *others: str) -> bool:
    return {one["name"] for one in network.ask(name, "status")["waits_for"]} == set(others)


@pytest.mark.full
def test_status_names_the_nodes_of_the_first_release_until_they_are_updated(tmp_path: Path) -> None:
    """One that is away was told of by its last statement, or has made none."""
    first = released(FIRST)
    with mixed_network(tmp_path, TODAY, first) as network:
        until(partial(waits_for, network, "ann", "Ben"), "Ann to wait for Ben alone")
        network.stop("cleo")
        assert waits_for(network, "ann", "Ben")
        network.stop("ben")
        assert waits_for(network, "ann", "Ben")
        network.capsas["ben"] = TODAY
        network.up("ben")
        until(partial(waits_for, network, "ann"), "Ann to wait for nobody")


def has_finished_a_run(home):
    return json.loads((home / "kept.json").read_text())["folders"]["photos"]["kept"] > 0


@pytest.mark.big
@pytest.mark.parametrize("release", [one for one in COMMITS if one != FIRST])
def test_a_node_goes_on_backing_up_between_an_upgrade_and_its_restart(tmp_path, release):
    home, photos, code = tmp_path / "ann", tmp_path / "photos", tmp_path / "installed" / "src" / "capsa"
    installed = install(release, tmp_path / "installed")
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
