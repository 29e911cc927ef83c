"""The guide to storing, finding and sharing files, typed as it stands."""

from __future__ import annotations

import pytest

from tests.node.network import noise
from tests.walks.households import YES, found_network, type_lines
from tests.walks.lan import lan
from tests.walks.pages import walk
from tests.walks.walking import walking

SEA, FILM = noise(2_500_000), noise(9_000_000)
BELONGINGS = {
    "photos/sea.jpg": SEA,
    "photos/blurred.jpg": noise(1_900_000),
    "better.jpg": noise(2_600_000),
    "letters/to ben.txt": b"Salve!",
    "letters/draft.tmp": b"not to be kept",
    "music/song": noise(300_000),
    "film.mkv": FILM,
}


@pytest.mark.big
def test_ann_stores_removes_and_shares_files(tmp_path):
    with lan(tmp_path) as street, walking({name: street.machine(name, YES) for name in ("ann", "ben")}) as walker:
        ann, ben = (machine.folder for machine in walker.machines.values())
        for name, content in BELONGINGS.items():
            (ann / name).parent.mkdir(exist_ok=True)
            (ann / name).write_bytes(content)
        found_network(walker, "ann", "ben")
        walker.walk(walk("files"))
        listed = type_lines(walker, "ann", "capsa ls")
    assert (ann / "old.jpg").read_bytes() == SEA
    assert (ann / "copy.mkv").read_bytes() == (ben / "film.mkv").read_bytes() == FILM
    assert (ann / "as-it-was/letters/to ben.txt").read_text() == "Salve!"
    assert (ben / "from-ann/photos/sea.jpg").read_bytes() == BELONGINGS["better.jpg"]
    assert "letters/to ben.txt" in listed and "music.tar" in listed
    assert not [name for name in ("draft.tmp", "archive/", "blurred") if name in listed]
