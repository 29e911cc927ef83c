"""`verify` and `repair` against real processes."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from capsa.frontends.cli import main
from tests.frontends.cli.commands.backing import write
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network, start, until_alive
from tests.node.network import noise


@pytest.mark.steady
def test_all_copies_of_a_file_a_folder_or_a_prefix_are_there(network: Network, tmp_path: Path) -> None:
    folder = tmp_path.name
    for path in ("a/film", "a/song", "ab"):
        run_well(network.ann, "put", "-", "--as", f"{folder}/{path}", stdin=noise(2_000_000, path))
    whole = {"missing": 0, "corrupt": 0, "repaired": 0, "lost": 0}
    whole |= {"damaged_snapshots": [], "renewed": 0, "released": 0, "unexplained": 0}
    for path, files in (("a/film", 1), ("a", 2), ("a/", 2), ("a/s", 1), ("", 3)):
        for words in (["verify"], ["verify", "--deep"], ["repair"]):
            outcome = run_well(network.ann, *words, f"{folder}/{path}")
            assert outcome.documents == [{"files": files, "blocks": 3 * files, **whole}]
    assert run(network.ann, "verify", f"{folder}/b").code == 3
    cap = run_well(network.ann, "share", f"{folder}/ab").last["cap"]
    outcome = run(network.ann, "verify", cap)
    assert outcome.code == 2
    assert cap not in outcome.stderr


@pytest.mark.full
def test_lost_copies_are_named_made_again_and_counted_on_a_recovered_home(tmp_path: Path) -> None:
    ann, ben, anew, kit = (tmp_path / name for name in ("ann", "ben", "anew", "kit"))
    run_well(ann, "init", "--name", "Ann", "--copies", "1")
    with start(ann):
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        with start(ben):
            until_alive(ann, 2)
            run_well(ann, "put", "-", "--as", "film", stdin=noise(3_000_000))
            run_well(ann, "kit", "-o", str(kit))
        shutil.rmtree(ben / "store")
        with start(ben, capacity="0"):
            until_alive(ann, 2)
            outcome = run(ann, "repair")
            assert outcome.code == 4
            assert outcome.documents[0]["copies"] == {"durable": 1, "wanted": 2, "offline": 0}
            assert outcome.last == {"files": 1, "blocks": 5, "missing": 5, "corrupt": 0, "repaired": 0, "lost": 0} | {
                "damaged_snapshots": [],
                "renewed": 0,
                "released": 0,
                "unexplained": 0,
            }
            assert "5 blocks still lack copies: 0 other nodes take blocks now, and 1 are needed" in outcome.stderr
        node = start(ben)
        try:
            until_alive(ann, 2)
            run_well(ann, "repair")
            assert run_well(ann, "verify", "--deep").last["missing"] == 0
        except BaseException:
            node.kill()
            raise
    shutil.rmtree(ann)
    with node:
        run_well(anew, "recover", "--kit", str(kit))
        with start(anew):
            until_alive(anew, 2)
            for words in (["verify"], ["verify", "--deep"]):
                assert run_well(anew, *words).last["blocks"] == 5  # one is the catalog


@pytest.mark.full
def test_without_a_local_copy_all_copies_count_as_remote(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    ann, ben = tmp_path / "ann", tmp_path / "ben"
    write(tmp_path / "docs", {"film": noise(300_000).hex()})
    run_well(ann, "init", "--name", "Ann", "--copies", "1")
    with start(ann):
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        with start(ben):
            until_alive(ann, 2)
            run_well(ann, "backup", str(tmp_path / "docs"), "--local-copy", "no")
            cleo = tmp_path / "cleo"
            run_well(cleo, "join", "--name", "Cleo", stdin=run_well(ann, "invite").last["invite"].encode())
            with start(cleo):
                until_alive(ann, 3)
            run_well(ann, "copies", "2")
            main(["--home", str(ann), "verify"])
    assert "docs/film: 1 of 2 remote copies" in capsys.readouterr().out
