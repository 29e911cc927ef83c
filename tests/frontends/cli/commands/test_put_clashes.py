"""Two arguments of one put that would be stored under the same key."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.frontends.cli.inprocess import Capsa


@pytest.fixture(autouse=True)
def _files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("a/x", "b/x", "a/caf\u00e9", "b/cafe\u0301", "one/docs/f", "two/docs/g"):
        path = tmp_path / "here" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(name)
    monkeypatch.chdir(tmp_path / "here")


def test_one_does_not_hide_the_other(alone: Capsa) -> None:
    for words in (
        ("a/x", "b/x"),
        ("-r", "one/docs", "two/docs"),
        ("-r", "one/docs", "two/docs/"),
        ("a/caf\u00e9", "b/cafe\u0301"),
        ("-r", "a", ".", "one/../b/../a/../two", "one/docs", "one", "two/docs"),
        ("--dry-run", "a/x", "b/x"),
    ):
        code, [told] = alone("put", *words)
        assert (code, told["error"]["kind"]) == (2, "usage"), words
        assert "--as" in told["error"]["hint"]
    assert alone("ls") == (0, [])


def test_what_lies_in_the_current_folder_counts(alone: Capsa, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir("one")
    assert alone("put", "-r", ".", "../two/docs")[0] == 2
    assert [line["key"] for line in alone("put", "-r", "--dry-run", ".", "docs", "../a")[1]][:1] == ["docs/f"]


@pytest.mark.gate
def test_the_same_file_twice_is_no_clash_and_one_that_is_missing_fails_alone(alone: Capsa) -> None:
    Path("c").mkdir()
    Path("c/x").symlink_to("../a/x")
    assert len(alone("put", "a/x", "./a/x", "c/x")[1]) == 3
    code, lines = alone("put", "a/x", "missing/x")
    assert (code, {line["error"]["kind"] if "error" in line else "stored" for line in lines}) == (
        1,
        {"not_found", "stored"},
    )
