"""Each frontend stores a file with real nodes: it reads the file back, and another member gets it without the owner."""

from __future__ import annotations

import fsspec
import pytest

import capsa
from capsa.frontends.cli.demo.processes import run_well
from tests.frontends.stored_file import DATA, KEY, stored_at_a_friends

pytestmark = pytest.mark.steady


def by_commands(site):
    back = site.home.with_name("back")
    run_well(site.home, "put", "-", "--as", KEY, stdin=DATA)
    run_well(site.home, "get", KEY, "-o", str(back))
    return back.read_bytes()


def by_python(site):
    with capsa.Client(site.home) as client:
        client.write(KEY, DATA)
        return client.read(KEY)


def by_http(site):
    assert site.file("PUT", KEY, DATA).status == 201
    return site.file("GET", KEY).body


def by_fsspec(site):
    files = fsspec.filesystem("capsa", home=str(site.home))
    try:
        files.pipe_file(KEY, DATA)
        return files.cat_file(KEY)
    finally:
        files.close()


@pytest.mark.parametrize("round_trip", [by_commands, by_python, by_http, by_fsspec])
def test_a_file_comes_back_and_outlives_its_home(tmp_path, round_trip):
    with stored_at_a_friends(tmp_path) as site:
        assert round_trip(site) == DATA
