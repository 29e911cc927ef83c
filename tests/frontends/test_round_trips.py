"""Each frontend stores a file with real nodes: it reads the file back, and another member gets it without the owner."""

from __future__ import annotations

import fsspec
import pytest

import capsa
from capsa.frontends.cli.demo.processes import run_well
from tests.frontends.stored_file import DATA, STORED_PATH, stored_at_a_friends
from tests.variants import few

pytestmark = pytest.mark.steady


def by_commands(site):
    back = site.home.with_name("back")
    run_well(site.home, "put", "-", "--as", STORED_PATH, stdin=DATA)
    run_well(site.home, "get", STORED_PATH, "-o", str(back))
    return back.read_bytes()


def by_python(site):
    with capsa.Client(site.home) as client:
        client.write(STORED_PATH, DATA)
        return client.read(STORED_PATH)


def by_http(site):
    assert site.file("PUT", STORED_PATH, DATA).status == 201
    return site.file("GET", STORED_PATH).body


def by_fsspec(site):
    files = fsspec.filesystem("capsa", home=str(site.home))
    try:
        files.pipe_file(STORED_PATH, DATA)
        return files.cat_file(STORED_PATH)
    finally:
        files.close()


@pytest.mark.parametrize("round_trip", few([by_commands, by_python, by_http, by_fsspec], 2))
def test_a_file_comes_back_and_outlives_its_home(tmp_path, round_trip):
    with stored_at_a_friends(tmp_path) as site:
        assert round_trip(site) == DATA
