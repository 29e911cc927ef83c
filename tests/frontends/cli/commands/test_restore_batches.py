"""A restore works pack by pack, and one pack that cannot be had does not keep the others back."""

from __future__ import annotations

import os
import stat
from collections import Counter
from pathlib import Path

import pytest

from capsa.api.files import get
from capsa.client.claim.journal import Journal
from capsa.client.gets import restore
from capsa.client.gets.attributes import FileMetadata
from capsa.client.gets.batch import BatchWriter
from capsa.client.gets.blocks import RequiredBlocks
from capsa.client.gets.origins import RestoredOrigins
from capsa.errors import UnreachableError
from tests.frontends.cli.commands.backing import ann, read, write

__all__ = ["ann"]
pytestmark = pytest.mark.gate


def test_the_small_files_of_a_pack_are_written_by_few_jobs(ann, monkeypatch):
    write(ann.docs, {f"many/{number}": str(number) for number in range(600)})
    ann.backup()
    sizes, commit_all = [], BatchWriter.commit_all
    monkeypatch.setattr(
        BatchWriter, "commit_all", lambda self, files: sizes.append(len(files)) or commit_all(self, files)
    )
    ann.restore("docs", "-o", "out")
    assert Counter(sizes) == {256: 2, 91: 1}
    assert read("out/docs") == read("docs")


@pytest.mark.full
def test_packs_that_cannot_be_reached_keep_no_other_file_back(ann, monkeypatch):
    for night in range(12):
        write(ann.docs, {f"night{night:02}": str(night)})
        ann.backup()
    asked, fetch = [], RequiredBlocks.fetch

    async def without_the_first(self, block, size=0):
        if block not in asked:
            asked.append(block)
        if asked.index(block) < 9:
            raise UnreachableError("Its holder is offline.")
        return await fetch(self, block, size)

    monkeypatch.setattr(RequiredBlocks, "fetch", without_the_first)
    monkeypatch.setitem(restore.Restorer.__init__.__kwdefaults__, "patience", 0.5)
    ann("get", "-r", "docs", "-o", "out", code=1)
    assert sorted(read("out/docs")) == ["night09", "night10", "night11"]


def test_a_folder_gets_its_exact_name_although_its_files_were_placed_before(ann, monkeypatch):
    async def as_on_another_computer(connection, shown, order):
        journal = Journal(connection.link, connection.keys, connection.entropy)
        return RestoredOrigins(journal, await connection.contents(), order, bytes(32), connection.workers)

    write(ann.docs, {"cafe\u0301/x": "x", "cafe\u0301/y": "y"})
    ann.backup()
    monkeypatch.setattr(get, "_open_origins", as_on_another_computer)
    ann.restore("docs", "-o", "out")
    assert read("out/docs") == read("docs")


@pytest.mark.full
def test_like_files_in_a_new_folder_are_examined_once_unless_they_need_a_correction(ann, monkeypatch):
    modes = {f"many/{number:02}": 0o600 if number < 20 else 0o666 for number in range(30)}
    write(ann.docs, dict.fromkeys(modes, "content"))
    for name, mode in modes.items():
        (ann.docs / name).chmod(mode)
    ann.backup()
    examined, set_attributes = Counter(), FileMetadata._set_attributes

    def note(self, target, stored, rules):
        examined[stat.S_IMODE(stored.mode)] += 1
        set_attributes(self, target, stored, rules)

    monkeypatch.setattr(FileMetadata, "_set_attributes", note)
    umask = os.umask(0o022)
    try:
        ann.restore("docs", "-o", "out")
    finally:
        os.umask(umask)
    assert {name: stat.S_IMODE(Path("out/docs", name).stat().st_mode) for name in modes} == modes
    assert (examined[0o600], examined[0o666]) == (1, 10)
