"""Keys that another Python's Unicode tables spell otherwise, and characters that no new key may have."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import run, run_well
from tests.frontends.cli.networks import Network

EARLIER = """
import sys, unicodedata
unicodedata.normalize = lambda form, text: text  # an older Python knows no character that could be composed
from capsa.core.files import names
names.has_escaped_bytes = lambda text: False  # and the first capsa reserves none
from capsa.__main__ import main
sys.exit(main())
"""
CAFE = "cafe\u0301"
COMPOSED = "caf\u00e9"
RESERVED = "\U0010fe41"


def put_earlier(home: Path, path: Path, stored_path: str) -> None:
    words = [sys.executable, "-c", EARLIER, "--home", str(home), "put", str(path), "--as", stored_path]
    subprocess.run(words, check=True, capture_output=True, timeout=60)


@pytest.mark.full
def test_what_an_older_python_stored_is_found_as_it_is_typed(network: Network, tmp_path: Path) -> None:
    (tmp_path / "menu").write_bytes(b"soup")
    path, under = f"{tmp_path.name}/{CAFE}/menu", f"{tmp_path.name}/{CAFE}"
    put_earlier(network.ann, tmp_path / "menu", path)
    for words in (("ls", under), ("info", path), ("history", path), ("share", path), ("wait", path)):
        assert run_well(network.ann, *words).documents[0]["key"] == path, words
    assert run_well(network.ann, "get", path, "-o", str(tmp_path / "out")).last["key"] == path
    assert (tmp_path / "out").read_bytes() == b"soup"
    run_well(network.ann, "get", "-r", under, "-o", str(tmp_path / "all"))
    assert (tmp_path / "all" / CAFE / "menu").read_bytes() == b"soup"
    assert run_well(network.ann, "rm", path).last["key"] == path
    assert run_well(network.ann, "bin", "list", under).last["key"] == path
    assert run_well(network.ann, "bin", "restore", path).last["key"] == path
    assert run_well(network.ann, "rm", "-r", under).last["key"] == path
    assert run_well(network.ann, "bin", "restore", "-r", under).last["key"] == path
    assert run(network.ann, "info", f"{tmp_path.name}/{COMPOSED}/menu").code == 3


@pytest.mark.full
def test_the_normal_form_comes_first(network: Network, tmp_path: Path) -> None:
    (tmp_path / "old").write_bytes(b"old")
    (tmp_path / "new").write_bytes(b"new")
    put_earlier(network.ann, tmp_path / "old", f"{tmp_path.name}/{CAFE}")
    run_well(network.ann, "put", str(tmp_path / "new"), "--as", f"{tmp_path.name}/{CAFE}")
    paths = [line["key"] for line in run_well(network.ann, "ls", f"{tmp_path.name}/").documents]
    assert paths == [f"{tmp_path.name}/{CAFE}", f"{tmp_path.name}/{COMPOSED}"]
    assert run_well(network.ann, "info", f"{tmp_path.name}/{CAFE}").last["key"] == f"{tmp_path.name}/{COMPOSED}"


@pytest.mark.full
def test_reserved_characters_that_spell_no_name_are_read_and_not_written(network: Network, tmp_path: Path) -> None:
    (tmp_path / "plain").write_bytes(b"x")
    path = f"{tmp_path.name}/{RESERVED}"
    assert run(network.ann, "put", str(tmp_path / "plain"), "--as", path).code == 2
    put_earlier(network.ann, tmp_path / "plain", path)
    for words in (("ls", path), ("info", path), ("get", path, "-o", str(tmp_path / "out")), ("rm", path)):
        assert run_well(network.ann, *words).last["key"] == path, words
    assert run_well(network.ann, "bin", "restore", path).last["key"] == path
    assert run_well(network.ann, "get", "-r", tmp_path.name, "-o", str(tmp_path / "all")).last["key"] == path
    assert (tmp_path / "all" / path).read_bytes() == b"x"
