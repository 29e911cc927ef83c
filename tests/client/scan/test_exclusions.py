"""What `--exclude` names, beside patterns: paths as people and shells write them."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.client.scan.exclusions import Exclusions
from capsa.errors import UsageError


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The current folder, and the home folder of whoever works there; it can be reached by a link, too."""
    here = tmp_path / "here"
    for folder in ("photos/tmp", "photos/sub/tmp", "letters/tmp"):
        (here / folder).mkdir(parents=True)
    (tmp_path / "link").symlink_to(here)
    monkeypatch.chdir(here)
    monkeypatch.setenv("HOME", str(here))
    return here


@pytest.mark.parametrize(
    "pattern",
    [
        *("./photos/tmp/", "photos/tmp", "HERE/photos/tmp", "LINK/photos/tmp/", "~/photos/tmp"),
        *("./letters/../photos/tmp", "../here/photos/t*p"),
    ],
)
def test_a_path_leaves_out_what_it_leads_to(here: Path, pattern: str) -> None:
    pattern = pattern.replace("HERE", str(here)).replace("LINK", str(here.parent / "link"))
    exclusions = Exclusions([pattern], ["photos", "letters/"])
    photos, letters = exclusions.of("photos"), exclusions.of("letters/")
    assert not letters.exclude("tmp", is_folder=True)
    assert not photos.exclude("sub/tmp", is_folder=True)
    assert exclusions.idle == [pattern]
    assert photos.exclude("tmp", is_folder=True)
    assert exclusions.idle == []


@pytest.mark.parametrize("name", ["[2024]", "a*", "what?", "back\\slash", "space "])
def test_a_path_that_is_there_is_no_pattern(here: Path, name: str) -> None:
    (here / "photos" / name).mkdir()
    rules = Exclusions([f"./photos/{name}"], ["photos"]).of("photos")
    assert rules.exclude(name, is_folder=True)
    assert not any(rules.exclude(other, is_folder=True) for other in ("2", "abc", "whatx", "backslash", "space"))


def test_what_is_below_the_folder_keeps_its_meaning(here: Path) -> None:
    (here / "photos" / "photos").mkdir()
    rules = Exclusions(["photos/tmp", "/x", "./sub/tmp"], ["photos"]).of("photos")
    assert rules.exclude("photos/tmp", is_folder=True)
    assert rules.exclude("x", is_folder=False)
    assert rules.exclude("sub/tmp", is_folder=True), "'here' is the folder itself where there is no such path"
    assert not rules.exclude("tmp", is_folder=True)


def test_a_path_can_be_taken_back(here: Path) -> None:
    rules = Exclusions(["tmp", "!./photos/tmp"], ["photos"]).of("photos")
    assert not rules.exclude("tmp", is_folder=True)
    assert rules.exclude("sub/tmp", is_folder=True)


def test_the_folder_itself_is_never_left_out(here: Path) -> None:
    exclusions = Exclusions(["./photos/", str(here / "photos")], ["photos"])
    assert not exclusions.of("photos").exclude("photos", is_folder=True)
    assert len(exclusions.idle) == 2


def test_patterns_that_match_only_what_others_leave_out_are_not_idle(here: Path) -> None:
    exclusions = Exclusions(["*.tmp", "a.*", "b.tmp"], ["photos"])
    assert exclusions.of("photos").exclude("a.tmp", is_folder=False)
    assert exclusions.idle == ["b.tmp"]


def test_what_is_no_pattern_is_refused_at_once() -> None:
    with pytest.raises(UsageError):
        Exclusions(["[[:nothing:]]"], ["photos"])


@pytest.mark.parametrize("way", ["NAME", "/NAME", "NAME/", "./NAME"])
@pytest.mark.parametrize("name", ["scan[1]", "scan?", "[2024-01] scan", "scan[1"])
def test_a_name_in_the_folder_wins_over_a_pattern(here, way, name) -> None:
    (here / "photos" / name).mkdir()
    rules = Exclusions([way.replace("NAME", name)], ["photos"]).of("photos")
    assert rules.exclude(name, is_folder=True)
    assert not rules.exclude("scan1", is_folder=True)


@pytest.mark.parametrize("pattern", ["./photos/[2024]/*.tmp", "[2024]/*.tmp"])
def test_a_pattern_goes_on_in_a_folder_with_brackets(here, pattern) -> None:
    (here / "photos" / "[2024]").mkdir()
    rules = Exclusions([pattern], ["photos"]).of("photos")
    assert rules.exclude("[2024]/a.tmp", is_folder=False)
    assert not rules.exclude("2/a.tmp", is_folder=False)


def test_a_pattern_stays_one_and_finds_its_own_name_further_down(here) -> None:
    (here / "photos" / "*.key").touch()
    rules = Exclusions(["*.key", "scan[1]"], ["photos"]).of("photos")
    assert all(rules.exclude(path, is_folder=False) for path in ("a.key", "scan1", "sub/scan[1]"))
