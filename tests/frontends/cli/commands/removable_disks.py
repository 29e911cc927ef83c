"""The fixture of an owner whose targets count as disks that can be unplugged."""

from __future__ import annotations

import pytest

from tests.frontends.cli.commands.target_owner import Ann


@pytest.fixture
def ann(tmp_path, monkeypatch):
    def disk_of(path):
        return "disks" in path.parts and not path.with_name(f"{path.name} away").exists()

    monkeypatch.setattr("capsa.api.targets.addresses.disk_of", disk_of)
    return Ann(tmp_path)
