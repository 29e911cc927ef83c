"""The installed program as a member of a network with Linux computers."""

from __future__ import annotations

import os
import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.wine.folders import describe, fill, writable_by_others

pytestmark = pytest.mark.big
UP = ("--listen", "tcp://127.0.0.1:0", "--http", "off")
NOT_FOR_WINDOWS = [
    *("10:30.txt", "what?.txt", 'say "hi" <now>|*', "dot.", "space ", "nul", "aux.c", "tab\t", "back\\slash"),
    *("..\\..\\outside/file", "C:/file", "con/com1.txt", os.fsdecode(b"latin-\xe9")),
]


@pytest.fixture
def linux(tmp_path: Path) -> Iterator[Path]:
    """The data directory of a friend's running node."""
    home = tmp_path / "lin"
    run_well(home, "init", "--name", "Lin", "--copies", "1", "--no-passphrase")
    with NodeProcess.started(home, *UP):
        yield home


def words_of(new_home) -> bytes:
    return new_home["phrase"].encode()


def join(windows, linux: Path) -> bytes:
    """Join the friend's network; return the recovery words."""
    invite = run_well(linux, "invite").last["invite"]
    return words_of(windows.capsa("join", invite, "--name", "Win", "--no-passphrase")[-1])


def recover(home: Path, words: bytes, *source: str) -> None:
    run_well(home, "recover", *source, "--phrase-file", "-", "--name", "New", "--no-passphrase", stdin=words)


def test_windows_backs_up_restores_and_holds_a_copy_and_is_recovered_on_linux(windows, linux, work, tmp_path):
    documents = fill(work / "Docs")
    words = join(windows, linux)
    with windows.running("up", *UP) as node:
        assert node.document()["event"] == "ready"
        windows.capsa("backup", documents)
        windows.capsa("restore", "Docs", "-o", work / "back")
        assert describe(work / "back" / "Docs") == describe(documents)
        run_well(linux, "put", str(documents / "big.bin"))  # it would exit with status 4 without a copy on Windows
        assert (windows.home / "home.json").exists()
        assert windows.capsa("stop") == [{"stopped": True}]
        assert node.finish() == 0

    recover(tmp_path / "new", words, run_well(linux, "card").last["card"])
    run_well(tmp_path / "new", "restore", "Docs", "-o", str(tmp_path / "rescued"))
    assert describe(tmp_path / "rescued" / "Docs") == describe(documents)
    assert not writable_by_others(tmp_path / "rescued" / "Docs")


def test_names_that_windows_cannot_hold_travel_from_linux_to_windows_and_back(windows, linux, work, tmp_path):
    original = fill(tmp_path / "Odd")
    for number, name in enumerate(NOT_FOR_WINDOWS):
        (file := original / name).parent.mkdir(exist_ok=True)
        file.write_text(f"odd {number}")
        os.utime(file, (1_700_000_000, 1_700_000_000))
    card = run_well(linux, "card").last["card"]
    laptop = tmp_path / "laptop"
    words = words_of(run_well(laptop, "join", run_well(linux, "invite").last["invite"], "--no-passphrase").last)
    run_well(laptop, "backup", str(original))

    (words_file := work / "words").write_bytes(words)
    windows.capsa("recover", card, "--phrase-file", words_file, "--name", "Win", "--no-passphrase")
    target = work / "a" / "b" / "c"
    windows.capsa("restore", "Odd", "-o", target)
    restored = describe(target / "Odd")
    assert sorted(filter(None, restored.values())) == sorted(filter(None, describe(original).values()))
    assert not [path for path in restored if set(str(path)) & set('\\<>:"|?*\t') or path.name[-1] in ". "]
    inside = {path for path in work.rglob("*") if path.is_relative_to(target / "Odd")}
    assert set(work.rglob("*")) - inside == {words_file, work / "a", work / "a" / "b", target}

    windows.capsa("backup", (target / "Odd").rename(work / "Again"))
    recover(tmp_path / "new", words, card)
    run_well(tmp_path / "new", "restore", "Again", "-o", str(tmp_path / "back"))
    assert describe(tmp_path / "back" / "Again") == describe(original)
    assert not writable_by_others(tmp_path / "back" / "Again")


def test_a_node_that_is_killed_during_a_put_keeps_all_that_it_confirmed(windows, work):
    """It has no friend, so only its own disk has the files."""
    windows.capsa("init", "--name", "Win", "--copies", "0", "--no-passphrase")
    (photos := work / "photos").mkdir()
    rng, confirmed = random.Random(1), set()
    for turn in range(3):
        files = [photos / f"{turn}-{number}" for number in range(20)]
        for file in files:
            file.write_bytes(rng.randbytes(rng.choice([10, 60_000, 3_000_000])))
        with windows.running("up", *UP) as node, windows.killer(node.document()["pid"]) as kill:
            with windows.running("put", "-", "--as", "endless") as endless, windows.running("put", *files) as put:
                confirmed |= {put.document()["key"] for _ in range(1 + 5 * turn)}
                endless.process.stdin.write(rng.randbytes(30 << 20))  # this put is unfinished, whatever the timing
                kill()
                confirmed |= {stored["key"] for stored in put.end() if "cap" in stored}
            assert node.finish() != 0
            windows.kill(*windows.processes())

    with windows.running("up", *UP) as node:
        node.document()
        windows.capsa("get", "-r", "", "-o", work / "back")
        stored = {file.name: file.read_bytes() for file in (work / "back").iterdir()}
        assert confirmed <= stored.keys() <= {file.name for file in photos.iterdir()}
        assert not [name for name in stored if stored[name] != (photos / name).read_bytes()]
        windows.capsa("verify")


def test_a_target_on_a_drive_letter_is_enough_to_recover_on_linux(windows, work, drive_e, tmp_path):
    documents = fill(work / "Docs")
    words = words_of(windows.capsa("init", "--name", "Win", "--copies", "0", "--no-passphrase")[-1])
    windows.capsa("target", "add", "E:\\", "--name", "USB")
    windows.capsa("backup", documents)
    windows.capsa("target", "sync", "--check", "USB")

    recover(tmp_path / "new", words, "--from", str(drive_e))
    run_well(tmp_path / "new", "restore", "Docs", "-o", str(tmp_path / "rescued"))
    assert describe(tmp_path / "rescued" / "Docs") == describe(documents)
    assert not writable_by_others(tmp_path / "rescued" / "Docs")
