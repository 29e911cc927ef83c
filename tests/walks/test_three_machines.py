"""The manual's walk of three people, each with a machine of their own; one of whom loses hers, and goes on."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.node.network import noise
from tests.walks.lan import Lan, lan
from tests.walks.machines import Machine
from tests.walks.pages import walk
from tests.walks.results import answers, same_tree, the_phrase
from tests.walks.walking import Walker, walking

TUTORIAL = walk("three machines")
ASKED = {"init": 2, "unlock": 1, "join": 2, "recover": 3}
"""Which commands of the walk ask a person, and how often at most; no other does."""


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
