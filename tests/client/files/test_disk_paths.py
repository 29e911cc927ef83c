"""Names as the system gives them to Python, and as keys have them."""

from __future__ import annotations

import errno
import os

import pytest

from capsa.client.files.disk_paths import hint_on_name, name_of, part_of
from capsa.frontends.cli.output import path_as_text


@pytest.mark.parametrize("name", [b"sea.jpg", b"Icon\r", b"caf\xe9", "k\u00e4se".encode(), "\U0010fe0d".encode()])
def test_a_name_comes_back(name: bytes) -> None:
    assert os.fsencode(name_of(part_of(os.fsdecode(name)))) == name


def test_a_path_is_told_as_text() -> None:
    assert path_as_text(os.fsdecode("d/k\u00e4se".encode())) == "d/k\u00e4se"
    assert path_as_text(os.fsdecode(b"caf\xe9")) == "caf\udce9"


def test_a_name_that_a_file_system_does_not_take_has_a_hint() -> None:
    assert "such a name" in hint_on_name(OSError(errno.EILSEQ, "")).text
    assert hint_on_name(OSError(errno.EACCES, "")) == ""
