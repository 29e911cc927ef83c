"""New files outside a home, such as a recovery kit."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from capsa.api.home.new_files import write_new_file
from capsa.errors import RefusedError


def test_a_file_and_its_name_are_synced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Of the file's content first, then of the folder that lists it."""
    synced: list[tuple[int, bool]] = []
    path = tmp_path / "kit.txt"

    def note(descriptor: int) -> None:
        synced.append((os.fstat(descriptor).st_ino, path.exists()))

    for name in ("fsync", "fdatasync"):
        monkeypatch.setattr(os, name, note, raising=False)
    write_new_file(path, b"words")
    assert synced == [(path.stat().st_ino, False), (tmp_path.stat().st_ino, True)]
    assert path.read_bytes() == b"words" and path.stat().st_mode & 0o777 == 0o600


@pytest.mark.safety
def test_an_output_file_never_overwrites_an_existing_file(tmp_path: Path) -> None:
    (tmp_path / "kit.txt").write_bytes(b"old")
    with pytest.raises(RefusedError):
        write_new_file(tmp_path / "kit.txt", b"new")
    assert [file.read_bytes() for file in tmp_path.iterdir()] == [b"old"]
