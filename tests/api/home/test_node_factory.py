"""What the settings and the files of a data directory tell its node about being a server."""

from __future__ import annotations

import shutil

import pytest

import capsa
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_factory import is_server
from capsa.api.home.settings import HomeSettings
from tests.frontends.cli.inprocess import run_well


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, False),
        ({"s3": "127.0.0.1:4750"}, False),
        ({"s3": "https://localhost:4750"}, False),
        ({"http_hosts": ("nas.example.net",)}, False),
        ({"s3": "https://0.0.0.0:4750"}, True),
        ({"s3": "https://0.0.0.0:4750", "consistency": "eventual"}, True),
        ({"s3": "127.0.0.1:4750", "http_hosts": ("s3.example.net",)}, True),
        ({"consistency": "quorum"}, True),
    ],
)
def test_a_server_serves_s3_to_other_computers_or_asks_for_a_quorum(settings, expected):
    assert is_server(HomeSettings(**settings)) is expected


@pytest.mark.safety
def test_a_data_directory_keeps_its_identity_through_work_and_a_rename_but_not_in_a_copy(tmp_path):
    home, moved, copy = tmp_path / "home", tmp_path / "moved", tmp_path / "copy"
    capsa.create_home(home, name="Ann", copies=0)
    (tmp_path / "file").write_bytes(b"content")
    run_well(home, "ls")
    identity = DataDirectory.open(home).identify_files()
    run_well(home, "put", str(tmp_path / "file"))
    home.rename(moved)
    assert DataDirectory.open(moved).identify_files() == identity
    shutil.copytree(moved, copy)
    assert DataDirectory.open(copy).identify_files() != identity
    shutil.copytree(copy, moved, dirs_exist_ok=True)
    assert DataDirectory.open(moved).identify_files() != identity
