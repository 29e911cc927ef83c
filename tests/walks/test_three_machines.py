"""The manual's walk of three people, each with a machine of their own; one of whom loses hers, and goes on."""

from __future__ import annotations

import filecmp
import re
import shutil
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.node.network import noise
from tests.walks.lan import Lan, lan
from tests.walks.machines import Machine
from tests.walks.pages import walk
from tests.walks.walking import Walker, walking

TUTORIAL = walk("three machines")
PHRASE = re.compile(r"(?:\b[a-z]{3,8}\b\s+){24}")
ASKED = {"init": 2, "unlock": 1, "join": 2, "recover": 2, "resume": 1}
"""Which commands of the walk ask a person, and how often at most; no other does."""


def answers(name: str) -> dict[str, str]:
    """What somebody types when asked for a passphrase."""
    secret = f"{name} keeps every scroll"
    return {"New passphrase: ": secret, "New passphrase again: ": secret, "Passphrase of [^\n]*: ": secret}


@pytest.fixture
def street(tmp_path: Path) -> Iterator[Lan]:
    with lan(tmp_path) as street:
        yield street


def belongings(folder: Path) -> None:
    """What a person has in their home folder."""
    (folder / "photos" / "2024").mkdir(parents=True)
    (folder / "photos" / "sea.jpg").write_bytes(noise(2_500_000))
    (folder / "photos" / "2024" / "größer 🌊.jpg").write_bytes(noise(70_000))
    (folder / "photos" / "2024" / "latest").symlink_to("größer 🌊.jpg")
    (folder / "photos" / "empty").mkdir()


def same_tree(one: Path, other: Path) -> bool:
    """Whether two folders have the same files, links, bytes, bits and times."""
    names = sorted(path.relative_to(one) for path in one.rglob("*"))
    if names != sorted(path.relative_to(other) for path in other.rglob("*")):
        return False
    return all(_same(one / name, other / name) for name in names)


def _same(one: Path, other: Path) -> bool:
    mine, theirs = one.lstat(), other.lstat()
    if mine.st_mode != theirs.st_mode:
        return False
    if stat.S_ISLNK(mine.st_mode):
        return one.readlink() == other.readlink()
    if stat.S_ISREG(mine.st_mode):
        return mine.st_mtime_ns == theirs.st_mtime_ns and filecmp.cmp(one, other, shallow=False)
    return True


@pytest.mark.big
def test_three_people_keep_each_others_files_and_one_loses_her_laptop(tmp_path: Path, street: Lan) -> None:
    machines = {name: street.machine(name, answers(name)) for name in ("ann", "ben", "cleo")}
    belongings(machines["ann"].folder)
    lost = next(place for place, block in enumerate(TUTORIAL) if block.on == "new laptop")
    with walking(machines) as walker:
        walker.set_up(*machines)
        walker.walk(TUTORIAL[:lost])

        kept = lose_the_laptop(walker, tmp_path)
        machines["new laptop"] = street.machine("new laptop", answers("ann"))
        walker.set_up("new laptop")
        walker.walk(TUTORIAL[lost:])
        assert same_tree(kept / "photos", machines["new laptop"].folder / "photos")

        asked = {line.command.split()[1]: typed.asked for _, line, typed in walker.typed if typed.asked}
        assert asked == ASKED
        for name in ("new laptop", "ben", "cleo"):
            assert [ended.code for ended in walker.interrupt(name)] == [0]


def lose_the_laptop(walker: Walker, folder: Path) -> Path:
    """All that is left of it is what was printed; returns a copy of what was on it, to compare."""
    ann, kept = walker.machines["ann"].folder, folder / "kept"
    walker.machines["paper"] = Machine(folder / "paper")
    [card] = re.findall(r"capsa-card:[^<]+", re.sub("</?b>", "", (ann / "kit.html").read_text()))
    (folder / "paper" / "kit.txt").write_text(f"{the_phrase(walker)}\n{card}\n")
    walker.lose("ann")
    ann.rename(kept)
    shutil.rmtree(kept / ".local")
    return kept


def the_phrase(walker: Walker) -> str:
    """The 24 words that Ann wrote down."""
    [shown] = [typed.shown for on, line, typed in walker.typed if line.command.startswith("capsa init")]
    found = PHRASE.search(shown)
    assert found, shown
    return " ".join(found[0].split())
