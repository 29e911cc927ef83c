"""Folders that a member publishes: others list and fetch them by name, with real processes."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network, start, until, until_alive
from tests.homes import stop_all


def put(network: Network, folder: Path, files: dict[str, str]) -> None:
    """Store these files of a folder, which lies in another one."""
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (folder / name).write_text(text)
    run_well(network.ann, "put", "-r", str(folder), "--as", "media/films", "--new-version")


@pytest.mark.steady
def test_all_members_read_a_published_folder_as_it_is_now(network: Network, tmp_path: Path) -> None:
    ben, films = network.home("ben"), tmp_path / "films"
    put(network, films, {"sea": "the sea", "land": "the land"})
    run_well(network.ann, "put", str(films / "sea"), "--as", "diary")
    told = run_well(network.ann, "publish", "media/films")
    assert "All members of this network (4 people now" in told.stderr
    [folder] = told.documents
    assert [folder[name] for name in ("path", "member", "name", "key")] == ["@Ann/films", "Ann", "films", "media/films"]
    assert run_well(network.ann, "publish").documents == [folder]

    assert run_well(ben, "ls", "@").documents == run_well(ben, "ls", "@ann").documents == [folder]
    listed = [line["key"] for line in run_well(ben, "ls", "@Ann/films").documents]
    assert listed == ["@Ann/films/land", "@Ann/films/sea"]
    run_well(ben, "get", "@Ann/films/sea", "-o", str(tmp_path / "got"))
    assert (tmp_path / "got").read_text() == "the sea"
    assert run_well(ben, "info", "@Ann/films/sea").last["size"] == 7
    for prefix in ("@", "@ann", "@Ann/films/"):
        assert run_well(ben, "find", "sea", "--prefix", prefix, "--smaller", "8").last["key"] == "@Ann/films/sea"
    assert run(ben, "find", "sea", "--prefix", "@Ann", "--deleted").code == 2
    assert run(ben, "ls", "@Ann/letters").code == run(ben, "ls", "@Nobody").code == 3
    assert run(ben, "get", "@Ann/diary").code == 3
    assert "'capsa ls @'" in run(ben, "get", "@Ann/films/fire").last["error"]["hint"]
    assert run(ben, "get", "-r", "@Ann/films", "--all-links", "-o", str(tmp_path)).code == 7

    put(network, films, {"sea": "another sea", "air": "the air"})  # others see it once the command is done
    until(lambda: len(run_well(ben, "ls", "@Ann/films").documents) == 3)
    run_well(ben, "get", "-r", "@Ann/films", "-o", str(tmp_path / "back"))
    found = {path.name: path.read_text() for path in (tmp_path / "back" / "films").iterdir()}
    assert found == {"sea": "another sea", "land": "the land", "air": "the air"}

    run_well(ben, "put", str(films / "sea"), "--as", "@Ann/films/mine")  # a key of one's own comes first
    assert [line["key"] for line in run_well(ben, "ls", "@Ann/films").documents] == ["@Ann/films/mine"]
    run_well(ben, "rm", "@Ann/films/mine")

    run_well(network.ann, "unpublish", "films")
    until(lambda: run(ben, "ls", "@Ann/films").code == 3)
    assert run(network.ann, "unpublish", "films").code == 3


@pytest.mark.full
def test_two_devices_publish_together(tmp_path: Path) -> None:
    """Each renews the listings under claims of its own, so that neither takes away what the other's has."""
    ann, desk, ben = (tmp_path / name for name in ("ann", "desk", "ben"))
    nodes = []

    def names(path: str) -> list[str]:
        outcome = run(ben, "ls", path)
        return [] if outcome.code else [line["key"].removeprefix(path) for line in outcome.documents]

    def store(home: Path, stored_path: str) -> None:
        run_well(home, "put", "-", "--as", stored_path, stdin=stored_path.encode())

    try:
        run_well(ann, "init", "--name", "Ann", "--copies", "1")
        nodes.append(start(ann))
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        nodes.append(start(ben))
        until_alive(ann, 2)
        run_well(ann, "kit", "-o", str(tmp_path / "kit"))
        run_well(desk, "recover", "--kit", str(tmp_path / "kit"))
        nodes.append(start(desk))
        until_alive(desk, 3)
        store(ann, "films/1")
        run_well(ann, "publish", "films")
        until(lambda: len(run_well(desk, "publish").documents) == 1)
        for number, home in ((2, desk), (3, ann), (4, desk), (5, ann)):
            store(home, f"films/{number}")
            until(lambda number=number: names("@Ann/films/") == [str(one + 1) for one in range(number)])  # type: ignore[misc]
        store(desk, "books/1")
        run_well(desk, "publish", "books")
        until(lambda: len(run_well(ann, "publish").documents) == 2)

        nodes.pop().stop()  # the desk is away, and does not hear of this
        run_well(ann, "unpublish", "films")
        store(desk, "films/6")  # its command is a node for as long as it takes
        nodes.append(start(desk))
        until(lambda: len(run_well(desk, "publish").documents) == 1)
        assert names("@Ann/books/") == ["1"] and names("@Ann/films/") == []
        run_well(ben, "get", "@Ann/books/1", "-o", str(tmp_path / "got"))
        assert (tmp_path / "got").read_text() == "books/1"
    finally:
        stop_all(nodes)
