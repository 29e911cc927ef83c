"""Homes that releases left: whole, and nothing that they hold is written anew."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

import pytest

from capsa import Client
from capsa.api.home.folder import DataDirectory
from capsa.api.home.recovery_phrase import phrase_of, read_phrase
from capsa.core.members.cards import format_card, make_card, parse_card
from capsa.frontends.cli import main
from capsa.frontends.cli.exits import Exit
from tests.homes import stop_all
from tests.releases.capsas import TODAY, until
from tests.releases.family import Family, segments
from tests.releases.homes import BEN, DESKTOP, LAPTOP, RELEASES, lay_out, manifest, tree
from tests.variants import few

_OF_THE_HOME: Final = {"files", "identity", "keys", "settings", "state.db", "store/index.db", "membership", "blocks"}
"""What `doctor` looks at that depends on the home alone, not on the machine."""
_STORED_BY_THE_DESKTOP: Final = "diary.txt"


def is_kept(before: dict[str, bytes], home: Path) -> bool:
    """Whether all segments are still there, byte for byte, whatever came behind."""
    after = segments(home)
    return all(after.get(name, b"").startswith(data) for name, data in before.items())


@pytest.mark.gate
@pytest.mark.parametrize("release", RELEASES)
def test_a_home_of_a_release_is_read(
    release: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    lay_out(release, tmp_path)
    home, wanted = tmp_path / LAPTOP, manifest(release)
    before = segments(home)
    monkeypatch.setenv("CAPSA_PASSPHRASE", wanted["passphrases"][LAPTOP])

    def ask(*words: str | Path) -> list[dict[str, Any]]:
        assert main(["--home", str(home), "--json", *map(str, words)]) == 0
        return [json.loads(line) for line in capsys.readouterr().out.splitlines()]

    listed = {line["key"]: line for line in ask("ls")}
    assert list(listed) == [line["key"] for line in wanted["listed"]]
    for line in wanted["listed"]:
        found = listed[line["key"]]
        if line["key"] == _STORED_BY_THE_DESKTOP:  # Its copies were counted by asking nodes that do not run here.
            line.pop("copies", None)
        if "offline" in (line.get("copies") or ()):  # which holders still count depends on how long ago that was
            assert line.pop("copies")["wanted"] == found["copies"]["wanted"]
        assert line.items() <= found.items()

    here = {path: facts for path, facts in wanted["tree"].items() if path not in wanted["offloaded"]}
    with Client(home) as laptop:
        for prefix in {path.partition("/")[0] for path in here} if wanted["offloaded"] else ["."]:
            list(laptop.get_folder(prefix, tmp_path / "out"))
        assert tree(tmp_path / "out") == here
        numbers = range(1, len(wanted["versions"]) + 1)
        assert [sha256(laptop.read("letter.txt", version=n)).hexdigest() for n in numbers] == wanted["versions"]
        assert [file.key for file in laptop.trash() if file.state == "whole"] == sorted(wanted["removed"])
        snapshots = laptop.snapshots()
        assert [(one.name, one.prefix, one.files) for one in snapshots] == [
            (one["name"], one["prefix"], one["files"]) for one in wanted["snapshots"]
        ]
        for one, told in zip(snapshots, wanted["snapshots"], strict=True):
            if told["tree"].keys() & wanted["offloaded"]:  # restored in `test_homes_with_backups`, beside its holders
                continue
            list(laptop.get_folder(one.prefix, tmp_path / one.id, at=one))
            assert tree(tmp_path / one.id) == told["tree"]
    assert is_kept(before, home)


@pytest.mark.gate
@pytest.mark.parametrize("release", few([release for release in RELEASES if manifest(release)["offloaded"]], 2))
def test_what_a_release_offloaded_or_published_is_read_at_its_holder(release: str, tmp_path: Path) -> None:
    lay_out(release, tmp_path)
    wanted = manifest(release)
    caps = {line["key"]: line["cap"] for line in wanted["listed"]}
    with Client(tmp_path / BEN, passphrase="") as ben:
        for key in wanted["offloaded"]:
            assert sha256(ben.read(caps[key])).hexdigest() == wanted["tree"][key]["sha256"]
    [(path, published)] = wanted["published"].items()
    assert main(["--home", str(tmp_path / BEN), "get", "-r", path, "-o", str(tmp_path / "out")]) == Exit.DONE
    assert tree(tmp_path / "out") == published


@pytest.mark.gate
@pytest.mark.parametrize("release", few(RELEASES, 3))
def test_the_first_backup_in_a_home_of_a_release_stores_no_unchanged_file_again(release: str, tmp_path: Path) -> None:
    lay_out(release, tmp_path)
    home, wanted = tmp_path / LAPTOP, manifest(release)
    with (home / "capsa.toml").open("a") as settings:
        settings.write('packs = "yes"\n')  # the desktop is not updated
    with Client(home, passphrase=wanted["passphrases"][LAPTOP]) as laptop:
        list(laptop.get_folder("photos", tmp_path / "out"))
        (tmp_path / "out" / "photos" / "new.txt").write_text("Written today.")
        caps = {file.key: file.cap for file in laptop.ls("photos")}
        assert laptop.backup(tmp_path / "out" / "photos").sent < 1000
        assert {file.key: file.cap for file in laptop.ls("photos") if not file.movable} == caps
        laptop.restore_folder("photos", tmp_path / "back")
    assert tree(tmp_path / "back") == tree(tmp_path / "out")


@pytest.mark.gate
@pytest.mark.parametrize("release", RELEASES)
def test_the_kits_that_a_release_printed_are_read(release: str, tmp_path: Path) -> None:
    lay_out(release, tmp_path)
    for form in ("txt", "html"):
        kit = (tmp_path / f"kit.{form}").read_text(encoding="utf-8")
        assert phrase_of(read_phrase(kit)) == manifest(release)["phrase"]
        assert parse_card(kit).network == DataDirectory.open(tmp_path / LAPTOP).network
        assert parse_card(kit).members


@pytest.fixture(params=RELEASES)
def family(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Family]:
    family = Family(request.param, tmp_path)
    yield family
    stop_all(family.nodes)


def versions(family: Family, name: str) -> list[str]:
    """Return the hashes of all versions of the letter."""
    out = family.home("letter")
    hashes = []
    for number in range(len(family.wanted["versions"])):
        family.ask(name, "get", "letter.txt", "--version", str(number + 1), "-o", out, "--force")
        hashes.append(sha256(out.read_bytes()).hexdigest())
    return hashes


@pytest.mark.full
def test_what_a_release_removed_comes_back_and_what_it_stored_stays(family: Family) -> None:
    # No node is up: one that runs for minutes clears the bin and compacts, in its own time.
    before, removed = segments(family.home(LAPTOP)), family.wanted["removed"]
    levels = {check["name"]: check["level"] for check in family.run(LAPTOP, "doctor").last["checks"]}
    assert {levels[check] for check in _OF_THE_HOME} == {"ok"}, levels
    assert {line["key"]: line["state"] for line in family.ask(LAPTOP, "bin", "list")} == dict.fromkeys(removed, "whole")
    assert family.run(LAPTOP, "bin", "restore", *removed).code == Exit.FEWER_COPIES
    for key, digest in removed.items():
        out = family.home(f"restored-{Path(key).name}")
        family.ask(LAPTOP, "get", key, "-o", out)
        assert sha256(out.read_bytes()).hexdigest() == digest
    assert versions(family, LAPTOP) == family.wanted["versions"]

    note = family.home("new.txt")
    note.write_text("Written today.")
    assert family.run(LAPTOP, "put", note).code == Exit.FEWER_COPIES
    assert {line["key"] for line in family.ask(LAPTOP, "ls")} >= {"new.txt", *removed}
    assert is_kept(before, family.home(LAPTOP))


@pytest.mark.full
def test_the_members_of_a_release_go_on(family: Family) -> None:
    wanted = family.wanted
    before = {name: segments(family.home(name)) for name in family.names}
    family.up()
    family.ask(LAPTOP, "wait")
    for key in wanted["short"]:
        assert family.ask(LAPTOP, "history", key)[0]["copies"]["durable"] == len(family.names)
    assert [line["key"] for line in family.ask(DESKTOP, "ls")] == [line["key"] for line in wanted["listed"]]
    assert versions(family, DESKTOP) == wanted["versions"]
    for name in family.names:
        [told] = family.ask(name, "status")
        assert (told["admitted"], told["underreplicated"], told["damaged"]) == (True, 0, 0)

    for key in wanted["offloaded"]:
        assert family.ask(LAPTOP, "info", key)[0]["offloaded"]
        family.ask(LAPTOP, "get", key, "-o", out := family.home(Path(key).name))
        assert sha256(out.read_bytes()).hexdigest() == wanted["tree"][key]["sha256"]
    assert family.ask(BEN, "rotate")[0]["number"] == wanted["secrets"] + 1

    family.ask(LAPTOP, "unlock")
    assert TODAY.run(family.home(LAPTOP), "ls").code == Exit.DONE
    note = family.home("new.txt")
    note.write_text("Written today.")
    assert family.ask(DESKTOP, "put", note)[0]["copies"]["durable"] == len(family.names)
    assert all(is_kept(before[name], family.home(name)) for name in family.names)

    found = recovered(family, BEN)
    assert found.pop("new.txt")["sha256"] == sha256(note.read_bytes()).hexdigest()
    assert found == wanted["tree"]
    for number, told in enumerate(wanted["snapshots"]):
        at, out = told.get("id") or told["name"] or told["time"], family.home(f"snapshot-{number}")  # 0.2.0 has no ids
        family.ask("phone", "get", "-r", told["prefix"], "--at", at, "-o", out)
        assert tree(out) == told["tree"]


@pytest.mark.full
def test_the_kit_of_a_release_brings_all_back(family: Family) -> None:
    """Also where the network got a new secret after it was printed."""
    family.up()
    kit = family.home("kit.txt")
    printed = parse_card(kit.read_text(encoding="utf-8"))
    today = parse_card(family.ask(BEN, "card")[0]["card"])
    assert (printed.secret != today.secret) == bool(family.wanted["secrets"])
    moved = make_card(printed.founding_statement, printed.secret, today.members)  # the nodes listen elsewhere
    family.ask("phone", "recover", format_card(moved), "--kit", kit)
    family.ask("phone", "get", "-r", ".", "-o", family.home("out"))
    assert tree(family.home("out")) == family.wanted["tree"]


@pytest.mark.full
@pytest.mark.parametrize("lost", [BEN, LAPTOP])
def test_what_a_member_of_a_release_held_is_made_again(family: Family, lost: str) -> None:
    """By the home that stored it, and without that: a member who joined today then has everything."""
    for name in family.names:
        with (family.home(name) / "capsa.toml").open("a") as settings:
            settings.write('repair_after = "5s"\n')
    family.up()
    family.join("cleo")
    wanted = dict(family.wanted["tree"])
    if lost == LAPTOP and wanted.pop("far.bin", None):  # both of its copies stay, so Cleo need not get one
        family.ask(DESKTOP, "rm", "far.bin")
    family.lose(lost)
    until(lambda: family.ask(DESKTOP, "status")[0]["peers"]["gone"], "a node that is gone, and counts no more")
    until(partial(has_all_copies, family), "all copies")
    for name in {BEN, LAPTOP, DESKTOP} - {lost}:
        family.stop(name)
    assert recovered(family, "cleo") == wanted


def has_all_copies(family: Family) -> bool:
    return family.run(DESKTOP, "verify").code == Exit.DONE


def recovered(family: Family, member: str) -> dict[str, dict[str, Any]]:
    """Return what Ann gets on a phone, from her recovery words and a member's contact card."""
    words = family.home("words")
    words.write_text(family.wanted["phrase"])
    [told] = family.ask(member, "card")
    family.ask("phone", "recover", told["card"], "--phrase-file", words)
    family.ask("phone", "get", "-r", ".", "-o", family.home("out"))
    return tree(family.home("out"))
