"""`kit`: what is printed leads back, for somebody who has nothing but the paper."""

from __future__ import annotations

import asyncio
import errno
import os
from pathlib import Path

import pytest

from capsa.core.members.cards import parse_card
from capsa.frontends.cli.demo.processes import run_well
from tests.frontends.cli.codes import dots_of_page, dots_of_text, read_code
from tests.frontends.cli.inprocess import Capsa
from tests.node.network import live, write


@pytest.mark.full
async def test_the_printed_code_and_the_phrase_bring_an_owner_back(tmp_path: Path) -> None:
    """With a warning where fewer than three members answer: they may keep the newest files to themselves."""
    async with live(tmp_path, "ann ben") as network:
        kit = (await asyncio.to_thread(run_well, tmp_path / "ann", "kit")).last
        for name in ("kit.txt", "kit.html"):
            await asyncio.to_thread(run_well, tmp_path / "ann", "kit", "-o", str(tmp_path / name))
        code = read_code(dots_of_text((tmp_path / "kit.txt").read_text("utf-8")))
        on_page = read_code(dots_of_page((tmp_path / "kit.html").read_text("utf-8")))
        assert parse_card(code) == parse_card(on_page) == parse_card(kit["card"])
        phrase = str(write(tmp_path / "phrase", kit["phrase"].encode()))
        back = tmp_path / "back"
        few = (await asyncio.to_thread(run_well, back, "recover", code, "--phrase-file", phrase)).last
        assert (few["owner"], few["answered"], len(few["warnings"])) == (kit["owner"], 2, 1)
        await network.up("cat")
        await network.acquainted("ann", "ben", "cat")
        enough = (await asyncio.to_thread(run_well, back, "recover", code, "--phrase-file", phrase)).last
        assert (enough["node"], enough["answered"], enough["warnings"]) == (few["node"], 3, [])


@pytest.mark.gate
def test_a_kit_is_written_where_there_are_no_hard_links(
    alone: Capsa, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As on a memory stick: FAT and exFAT have none."""

    def refuse(*_: object, **__: object) -> None:
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))

    monkeypatch.setattr(os, "link", refuse)
    stick = tmp_path / "stick"
    stick.mkdir()
    assert alone("kit", "-o", str(stick / "kit.html"))[0] == 0
    assert [path.name for path in stick.iterdir()] == ["kit.html"]
    before = (stick / "kit.html").read_bytes()
    assert alone("kit", "-o", str(stick / "kit.html"))[0] == 7
    assert (stick / "kit.html").read_bytes() == before
