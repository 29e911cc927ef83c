"""The manual's page on HTTP, typed as it stands."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.node.network import noise
from tests.walks.lan import lan
from tests.walks.pages import Line, walk
from tests.walks.walking import walking

FILM = noise(2_000_000)


@pytest.mark.big
def test_curl_alone_stores_lists_reads_a_part_and_removes(tmp_path: Path) -> None:
    with lan(tmp_path) as street:
        ann = street.machine("ann", {})
        (ann.folder / "film.mkv").write_bytes(FILM)
        with walking({"ann": ann}) as walker:
            walker.set_up("ann")
            walker.type("ann", Line("capsa init --name Ann --copies 0 --no-passphrase", ""))
            walker.type("ann", Line("capsa up", ""))
            walker.walk(walk("HTTP"))
            put, listed, _, removed = [_json_in(typed.shown) for _, _, typed in walker.typed[-4:]]
    assert put["size"] == len(FILM)
    assert [file["key"] for file in listed["files"]] == ["films/film.mkv"]
    assert (ann.folder / "part").read_bytes() == FILM[1000:2000]
    assert [file["key"] for file in removed["removed"]] == ["films/film.mkv"]


def _json_in(shown: str) -> Any:
    """What a command answered; None for one that only wrote a file."""
    return json.JSONDecoder().raw_decode(shown, shown.index("{"))[0] if "{" in shown else None
