"""A home that a newer capsa has written in: an older one says so in a sentence, and changes nothing."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

import apsw
import pytest
from blake3 import blake3

from capsa.frontends.cli.exits import Exit
from tests.releases.capsas import COMMITS, FIRST, TODAY, Capsa, released
from tests.releases.homes import BEN, lay_out

_LATER: Final = 99
_WITH_CURRENT_FORMATS: Final = ("0.5.0", "0.6.0")
"""The releases whose data directories today's capsa uses without migrating them."""


def files(home: Path) -> dict[str, bytes]:
    """Return all that lies in a home, but for the lock, which names the process that took it last."""
    return {str(path): path.read_bytes() for path in home.rglob("*") if path.is_file() and path.name != "lock"}


def check_refusal(capsa: Capsa, home: Path) -> None:
    note = home.with_name("note.txt")
    note.write_text("A note.")
    before = files(home)
    for words in (("ls",), ("put", note), ("up", "--listen", "tcp://127.0.0.1:0")):
        refused = capsa.run(home, *words)
        assert refused.code == Exit.HOME, f"{words[0]}: {refused}"
        [said] = refused.stderr.splitlines()
        assert "by a newer capsa. Update capsa on this" in said
        assert files(home) == before, f"{words[0]} wrote in the home"


def raise_home_version(home: Path) -> None:
    facts = json.loads((home / "home.json").read_text())
    (home / "home.json").write_text(json.dumps({**facts, "format": _LATER}))


def raise_table_version(name: str, home: Path) -> None:
    connection = apsw.Connection(str(home / name))
    connection.pragma("user_version", _LATER)
    connection.close()


def raise_segment_version(home: Path) -> None:
    segment = min((home / "store" / "segments").iterdir())
    data = bytearray(segment.read_bytes())
    data[8:12] = _LATER.to_bytes(4, "little")
    data[56:64] = blake3(data[:56]).digest(length=8)
    segment.write_bytes(data)


@pytest.mark.full
@pytest.mark.parametrize("release", [release for release in COMMITS if release not in _WITH_CURRENT_FORMATS])
def test_a_release_leaves_its_home_alone_once_that_was_upgraded(tmp_path: Path, release: str) -> None:
    old = released(release)
    lay_out(release, tmp_path)
    home = tmp_path / BEN
    assert old.run(home, "ls").code == Exit.DONE
    assert TODAY.run(home, "ls").code == Exit.DONE
    check_refusal(old, home)


@pytest.mark.full
@pytest.mark.parametrize("release", _WITH_CURRENT_FORMATS)
def test_a_release_with_the_current_formats_reads_a_file_that_was_stored_today(tmp_path: Path, release: str) -> None:
    lay_out(release, tmp_path)
    home = tmp_path / BEN
    note = tmp_path / "note.txt"
    note.write_text("Written today.")
    TODAY.ask(home, "put", note, "--copies", "0")

    released(release).ask(home, "get", note.name, "-o", tmp_path / "out")

    assert (tmp_path / "out").read_text() == "Written today."


@pytest.mark.full
@pytest.mark.parametrize(
    "raise_version",
    [
        raise_home_version,
        partial(raise_table_version, "state.db"),
        partial(raise_table_version, "store/index.db"),
        raise_segment_version,
    ],
    ids=["home", "state", "index", "segment"],
)
def test_a_home_of_a_later_version_is_left_alone(tmp_path: Path, raise_version: Callable[[Path], None]) -> None:
    lay_out(FIRST, tmp_path)
    home = tmp_path / BEN
    assert TODAY.run(home, "ls").code == Exit.DONE
    raise_version(home)
    check_refusal(TODAY, home)
