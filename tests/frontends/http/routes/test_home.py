"""What is left to do in a new home."""

from __future__ import annotations

import os
import re

import pytest

import capsa
from capsa.api.home.folder import NOT_SHOWN, WORDS_FILE
from capsa.api.home.settings import read_settings
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.frontends.service.homes import service_of
from capsa.platform.services.managers import manager_of
from tests.frontends.cli.commands.service_managers import managers  # noqa: F401 - a fixture
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.steady


@pytest.mark.full
@pytest.mark.parametrize("showing", [("GET", "/kit"), ("POST", "/kit/confirm")])
def test_a_preview_of_the_kit_does_not_count_as_showing_the_words(site: Site, showing: tuple[str, str]) -> None:
    (site.home / WORDS_FILE).write_bytes(NOT_SHOWN)
    assert site.call("GET", "/kit?preview=true").status == 200
    assert not site.call("GET", "/to-do").json["words_shown"]
    site.call(*showing)
    assert site.call("GET", "/to-do").json["words_shown"]


def test_the_recovery_words_are_printed_and_tried_once(site: Site) -> None:
    kit = site.call("GET", "/kit")
    assert kit.headers["cache-control"] == "no-store"
    words = re.findall(r"<small>\d+</small> ([a-z]+)<", kit.body.decode())
    assert (len(words), site.call("GET", "/to-do").json["words_tried"]) == (24, None)
    assert site.call("POST", "/kit/try", {"words": {"3": "wrong"}}).json == {"right": False}
    assert site.call("POST", "/kit/try", {"words": {"0": words[-1]}}).json == {"right": False}
    assert site.call("GET", "/to-do").json["words_tried"] is None
    assert site.call("POST", "/kit/try", {"words": {"3": f" {words[2].title()} ", "24": words[23]}}).json["right"]
    assert site.call("GET", "/to-do").json["words_tried"] is not None


def test_an_invite_is_drawn_as_a_code(site: Site) -> None:
    invite = site.call("POST", "/invites", {}).json["invite"]
    rows = site.call("POST", "/codes", {"text": invite}).json["rows"]
    assert {len(row) for row in rows} == {len(rows)}
    assert rows[0].startswith("1111111")
    assert site.call("POST", "/codes", {"text": "é" * 4001}).status == 400


def test_a_service_is_installed_only_for_who_names_this_node(site: Site) -> None:
    assert site.call("POST", "/service", {"node": "x"}).status == 400


@pytest.mark.big
def test_the_service_keeps_the_nodes_address_and_a_failure_is_told(managers, tmp_path):  # noqa: F811
    home, started = tmp_path / "ann", managers.folder / "started"
    capsa.create_home(home, name="Ann", copies=0)
    os.mkfifo(started)
    (managers.folder / "on-start").write_text('echo > "$FAKE/started"')
    unit = manager_of(service_of(home)).file
    unit.parent.mkdir(parents=True)
    unit.write_text("written by hand")
    with NodeProcess.started(home, "--listen", "none", "--http", "localhost:0") as node:
        site = Site(home, str(node.http))
        this = {"node": site.call("GET", "/status").json["node"]}
        refused = site.call("POST", "/service", this)
        assert (refused.status, refused.json["title"]) == (409, f"{unit} was not written by capsa.")
        unit.unlink()
        assert site.call("POST", "/service", this).status == 202
        started.read_text()
    assert "--http" not in unit.read_text()
    assert read_settings(home).http == "localhost:0"
