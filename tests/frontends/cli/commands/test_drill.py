"""`drill`, with real disks and processes."""

from __future__ import annotations

import pytest

import capsa
from capsa.api.home.recovery_phrase import phrase_of
from capsa.api.home.settings import read_settings
from capsa.api.keystore.kit import tried_at
from capsa.errors import UsageError
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start, until_alive
from tests.frontends.cli.terminals import AtTerminal
from tests.node.network import noise


@pytest.mark.gate
def test_nothing_stored_and_no_other_member_are_said_plainly(tmp_path):
    run_well(tmp_path, "init")
    assert run_well(tmp_path, "drill").last["outcome"] == "empty"
    run(tmp_path, "put", "-", "--as", "note", stdin=b"note")
    outcome = run(tmp_path, "drill")
    assert (outcome.code, outcome.last["outcome"], outcome.last["kit"]) == (6, "alone", "unknown")
    assert "No other computer is in your network" in outcome.stderr


@pytest.mark.gate
def test_the_words_are_checked_and_never_repeated(tmp_path):
    run_well(tmp_path, "init")
    words = run_well(tmp_path, "kit").last["phrase"]
    for wrong in (phrase_of(bytes(32)), words.rpartition(" ")[0], f"xylophone {words.partition(' ')[2]}"):
        outcome = run(tmp_path, "drill", "--phrase-file", "-", stdin=wrong.encode())
        assert outcome.code == 2
        assert wrong[:20] not in outcome.stderr + str(outcome.documents)
    assert tried_at(tmp_path) is None
    assert run_well(tmp_path, "drill", "--phrase-file", "-", stdin=words.upper().encode("utf-16")).last["words_checked"]
    assert tried_at(tmp_path) is not None


@pytest.mark.full
@pytest.mark.parametrize("typed", [True, False])
def test_a_terminal_is_asked_for_the_words_which_it_does_not_show(tmp_path, typed):
    run_well(tmp_path, "init")
    words = run_well(tmp_path, "kit").last["phrase"]
    with AtTerminal(tmp_path, "drill") as terminal:
        terminal.expect("or press Enter to skip")
        assert not terminal.echoes()
        terminal.type(words if typed else "")
        terminal.expect("Nothing is stored yet")
        assert terminal.end() == 0
    assert (tried_at(tmp_path) is not None) is typed


@pytest.mark.parametrize(("text", "size"), [('"20MB"', 20 * 10**6), ("0", 0), ("false", 0), ('"off"', 0)])
def test_the_setting_bounds_the_drills_of_the_node_or_ends_them(tmp_path, text, size):
    (tmp_path / "capsa.toml").write_text(f"drill = {text}")
    assert read_settings(tmp_path).drill == size


@pytest.mark.parametrize("text", ["200", "-1", "true", '"monthly"'])
def test_a_setting_that_is_no_useful_size_is_refused(tmp_path, text):
    (tmp_path / "capsa.toml").write_text(f"drill = {text}")
    with pytest.raises(UsageError, match="drill in"):
        read_settings(tmp_path)


@pytest.mark.full
def test_a_drill_passes_then_finds_a_holder_off_a_kit_outdated_and_a_copy_rotted(tmp_path):
    ann, ben, folder = tmp_path / "ann", tmp_path / "ben", tmp_path / "things"
    (folder / "empty").mkdir(parents=True)
    (folder / "film").write_bytes(noise(3_000_000))
    (folder / "link").symlink_to("film")
    run_well(ann, "init", "--name", "Ann", "--copies", "1")
    with start(ann):
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        with start(ben):
            until_alive(ann, 2)
            run_well(ann, "put", "-r", str(folder), "--snapshot")
            run_well(ann, "kit")
            assert run_well(ann, "status").last["drilled"] is None
            passed = run_well(ann, "drill").last
            drilled = run_well(ann, "status").last["drilled"]
            assert (passed["outcome"], passed["files"], passed["snapshots"]) == ("passed", 3, 1)
            assert passed["kit"] == "reachable"
        off = run(ann, "drill")
        assert (off.code, off.last["silent"], off.last["kit"]) == (6, ["Ben"], "unreachable")
        [segment] = (ben / "store" / "segments").iterdir()
        with start(ben), segment.open("r+b") as file:
            until_alive(ann, 2)
            file.seek(1_500_000)
            file.write(b"rot")
            file.flush()
            run_well(ann, "rotate")
            run_well(ann, "bin", "empty")  # greets Ben again, as the garbage collector may at any moment
            lost = run(ann, "drill", "--all")
            assert (lost.code, lost.last["kit"]) == (5, "outdated")
            assert lost.documents[0] == {"key": "things/film", "reason": "lost", "snapshot": ""}
            status = run_well(ann, "status").last
            assert (status["health"], status["drilled"]) == ("degraded", drilled)
            assert "failed: 1 file could not be recovered" in " ".join(status["reasons"])
            run_well(ann, "repair")
            with capsa.Client(ann) as home:
                assert home.drill().outcome == "passed"
                assert home.health().drilled
                assert "drill" not in home.health().sentence
