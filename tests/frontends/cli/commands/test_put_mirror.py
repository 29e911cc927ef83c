"""`put -r --mirror` and `--snapshot`, as they are typed."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.frontends.cli.commands.putting import Capsa, capsa, fill, photos

__all__ = ["capsa", "photos"]


@pytest.mark.safety
def test_put_mirror_makes_a_snapshot_before_removing_files_and_refuses_a_mass_removal(
    capsa: Capsa, photos: Path
) -> None:
    fill(photos, *(f"sea/{number}" for number in range(20)))
    assert capsa("put", "-r", "photos")[0] == 0
    (photos / "sea" / "1").unlink()
    (photos / "1.jpg").write_text("changed")
    gone = {"key": "photos/sea/1", "binned": 1, "gone": True}
    assert capsa("put", "-r", "photos", "--mirror", "--dry-run")[1][-1] == gone
    code, lines = capsa("put", "-r", "photos", "--mirror")
    assert (code, lines[-1]) == (0, gone)
    assert lines[-2]["snapshot"] == capsa("snapshots")[1][-1]
    assert lines[-2]["snapshot"]["files"] == 22
    for number in range(2, 8):
        (photos / "sea" / str(number)).unlink()
    code, lines = capsa("put", "-r", "photos", "--mirror", "--snapshot")
    assert (code, lines[-2]["snapshot"]["files"]) == (7, 15)
    assert len(capsa("ls")[1]) == 21
    assert "--mirror-max 6" in str(lines[-1]["error"])
    said = capsa.text("put", "-r", "photos", "--mirror", "--mirror-max", "6")[1]
    assert said[-1].endswith("6 moved to the bin; no remote copies")
    assert len(capsa("ls")[1]) == 15


@pytest.mark.parametrize(
    "words",
    [
        ["--mirror", "photos/1.jpg"],
        ["-r", "photos", "--mirror-max", "3"],
        ["-r", "photos", "--mirror", "--mirror-max", "many"],
        ["--watch", "photos", "--mirror"],
    ],
)
def test_options_that_make_no_sense_are_refused_before_anything_is_stored(
    capsa: Capsa, photos: Path, words: list[str]
) -> None:
    assert capsa("put", *words)[0] == 2
    assert capsa("ls")[1] == []


def test_a_folder_that_is_not_there_gets_no_snapshot(capsa: Capsa) -> None:
    assert capsa("put", "-r", "no-such-folder", "--snapshot")[0] == 3
    assert capsa("snapshots")[1] == []


@pytest.mark.gate
def test_a_folder_that_was_empty_once_has_its_permissions_when_only_a_folder_is_left_in_it(
    capsa: Capsa, photos: Path, tmp_path: Path
) -> None:
    folder = photos / "once"
    folder.mkdir()
    assert capsa("put", "-r", "photos")[0] == 0
    (folder / "in it").mkdir()
    folder.chmod(0o700)
    assert capsa("put", "-r", "photos", "--new-version")[0] == 0
    assert capsa("get", "-r", "photos", "-o", str(tmp_path / "back"))[0] == 0
    assert (tmp_path / "back" / "photos" / "once").stat().st_mode & 0o777 == 0o700
