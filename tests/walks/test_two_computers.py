"""The manual's walk of one person with two computers, who knows nobody else."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.node.network import noise
from tests.walks.lan import lan
from tests.walks.pages import Line, walk
from tests.walks.results import answers, the_phrase
from tests.walks.walking import walking

SEA = noise(2_500_000)


@pytest.mark.big
def test_two_computers_of_one_person_keep_each_others_files(tmp_path: Path) -> None:
    begin, card, pair = walk("two computers")
    with lan(tmp_path) as street:
        machines = {"laptop": street.machine("laptop", answers("ann"))}
        with walking(machines) as walker:
            walker.set_up("laptop")
            walker.walk([begin, card])
            words = {"24 recovery words: ": the_phrase(walker)}
            machines["desktop"] = street.machine("desktop", answers("ann") | words)
            walker.set_up("desktop")
            walker.walk([pair])

            (machines["laptop"].folder / "sea.jpg").write_bytes(SEA)
            walker.type("laptop", Line("capsa peers", "until desktop is alive"))
            walker.type("laptop", Line("capsa put sea.jpg", ""))
            walker.lose("laptop")
            walker.type("desktop", Line("capsa get sea.jpg", ""))
            assert (machines["desktop"].folder / "sea.jpg").read_bytes() == SEA
