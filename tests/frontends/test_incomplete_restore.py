"""A restore that lacks a file delivers the rest, and is an error for a Python program."""

from __future__ import annotations

import random

import pytest

import capsa
from capsa.errors import IncompleteError
from tests.frontends.cli.commands.target_owner import ann

__all__ = ["ann"]


@pytest.mark.safety
def test_a_restore_with_a_lost_file_delivers_the_rest_and_raises_unless_a_partial_result_is_accepted(ann, tmp_path):
    with capsa.Client(ann.home) as client:
        client.backup(ann.docs)
        (ann.docs / "large").write_bytes(random.Random(0).randbytes(3_000_000))
        client.backup(ann.docs)
    segment = max(ann.home.glob("store/**/*.segment"), key=lambda path: path.stat().st_size)
    with segment.open("r+b") as file:
        file.seek(segment.stat().st_size // 2)
        file.write(bytes(512))
    with capsa.Client(ann.home) as client, pytest.raises(IncompleteError, match="1 file could not be restored"):
        client.restore_folder("docs", tmp_path / "out")
    assert (tmp_path / "out/docs/note").read_text() == "first"
    told = []
    with capsa.Client(ann.home, on_incomplete=told.append) as client:
        assert client.restore_folder("docs", tmp_path / "again").failed == 1
    assert [error.retryable for error in told] == [False]
