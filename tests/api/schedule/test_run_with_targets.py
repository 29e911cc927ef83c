"""A scheduled backup beside a real node that has a target."""

from __future__ import annotations

import asyncio

import pytest

import capsa
from capsa.api.schedule.run import run_once
from capsa.core.backup.history import FolderHistory
from capsa.core.backup.settings import BackupSettings
from capsa.core.schedule import RunOrder
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import run_well
from tests.photos import photo

pytestmark = pytest.mark.full


def test_a_backup_of_photos_ends_with_its_thumbnails_on_the_disk(tmp_path, monkeypatch):
    monkeypatch.setenv("CAPSA_PASSPHRASE", "")
    made = capsa.create_home(home := tmp_path / "ann", name="Ann", copies=1)
    for name in ("disk", "Photos"):
        (tmp_path / name).mkdir()
    (tmp_path / "Photos" / "red.jpg").write_bytes(photo("red"))
    run_well(home, "target", "add", str(tmp_path / "disk"))
    order = RunOrder(str(home), BackupSettings(str(tmp_path / "Photos"), "Photos"), FolderHistory(), 0.0, snapshot=True)
    with NodeProcess.started(home, "--listen", "none", "--http", "off"):
        assert not asyncio.run(run_once(order)).problem
        assert [line["current"] for line in run_well(home, "target", "list").documents] == [True]

    capsa.recover(made.phrase, home=tmp_path / "new", source=tmp_path / "disk")
    monkeypatch.delattr("capsa.api.thumbnails.renderer.Renderer.render")
    with capsa.Client(tmp_path / "new") as new:
        assert new.thumbnail("Photos/red.jpg")
