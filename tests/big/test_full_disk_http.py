"""A disk that fills up during an upload: the browser is told, and the node goes on."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.big.conftest import SMALL_DISK_SIZE
from tests.frontends.http.conftest import Site


@pytest.mark.big
def test_an_upload_that_fills_the_disk_is_refused_and_leaves_it_free(small_disk: Path) -> None:
    home = small_disk / "home"
    run_well(home, "init", "--copies", "0", "--no-passphrase")
    with NodeProcess.started(home, "--listen", "none", "--capacity", "0", "--http", "127.0.0.1:0") as node:
        site = Site(home, str(node.http))
        size = 2 * SMALL_DISK_SIZE
        upload = site.call("POST", "/uploads", {"key": "film", "size": size}).json["id"]
        refused = site.call("PATCH", f"/uploads/{upload}", os.urandom(size), Upload_Offset="0")
        assert (refused.status, refused.json["kind"]) == (507, "no_space")
        assert site.call("GET", f"/uploads/{upload}").status == 507  # if that answer was lost
        assert site.file("PUT", "small", b"the node goes on").status == 201
        assert site.file("GET", "small").body == b"the node goes on"
