"""What the commands say where the computers of one owner may disagree."""

from __future__ import annotations

import pytest

from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start, until, until_alive
from tests.homes import stop_all


@pytest.mark.full
def test_silent_computers_and_conflicts_are_named(tmp_path):
    one, two, words = tmp_path / "one", tmp_path / "two", tmp_path / "words"
    words.write_text(run_well(one, "init", "--name", "n1", "--copies", "1").last["phrase"])
    nodes = [start(one)]
    try:
        added = run_well(
            two, "recover", run_well(one, "card").last["card"], "--phrase-file", str(words), "--name", "n2"
        )
        assert "may be missing" not in f"{added.stderr} {added.last}"
        nodes.append(start(two))
        until_alive(one, 2)
        assert "invite" not in str(run(one, "doctor").last)
        stop_all(nodes)
        nodes.clear()
        for home in (one, two):
            assert run(home, "put", "-", "--key", "plan", stdin=home.name.encode()).code == 4

        nodes.append(start(one))
        missing = run(one, "get", "other")
        assert "no answer from your computer n2" in missing.stderr
        assert "another member" not in missing.stderr
        assert "no answer from your computer n2" in run_well(one, "ls").stderr

        nodes.append(start(two, "--peer", run_well(one, "status").last["listening"][0]))
        for home in (one, two):
            until(lambda home=home: run(home, "ls").last.get("conflict"))
        for command in (["ls"], ["info", "plan"], ["get", "plan", "-o", str(tmp_path / "back")]):
            assert "plan has conflicting versions" in run_well(one, *command).stderr
        assert run_well(one, "history", "plan").last["conflict"]
        until(lambda: "1 file has conflicting versions" in str(run(one, "status").last))
        assert run_well(two, "acknowledge", "plan").last["conflicts"] == 1
        assert "conflict" not in run_well(one, "ls").last

        run_well(tmp_path / "ben", "join", "--name", "Ben", stdin=run_well(one, "invite").last["invite"].encode())
        assert "To read another member's file, you need its cap" in run(tmp_path / "ben", "get", "plan").stderr
    finally:
        stop_all(nodes)
