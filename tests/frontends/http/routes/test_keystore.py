"""Files of a home whose keys have a passphrase."""

from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.frontends.http.conftest import Site

SECRET = "correct horse"


@pytest.mark.full
def test_files_can_be_reached_only_while_the_keys_are_unlocked(tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "home", copies=0, passphrase=SECRET)
    known = {"CAPSA_PASSPHRASE": SECRET}  # to the node, and not to whoever uses its page
    options = ("--listen", "none", "--http", "127.0.0.1:0")
    with NodeProcess.started(tmp_path / "home", *options, environment=known) as node:
        site = Site(tmp_path / "home", str(node.http))
        assert site.file("PUT", "note", b"x").status == 423
        assert site.call("POST", "/unlock", {"passphrase": "wrong"}).status == 423
        assert site.call("POST", "/unlock", {"passphrase": SECRET, "for": "31d"}).status == 400
        assert site.call("POST", "/unlock", {"passphrase": SECRET, "for": "1h"}).json["unlocked"]
        assert site.file("PUT", "note", b"x").status == 201
        assert site.call("GET", "/keys").json["until"] is not None
        run_well(tmp_path / "home", "lock")
        assert site.file("GET", "note").status == 423
        assert site.call("GET", "/keys").json == {"passphrase": True, "unlocked": False, "until": None}
