"""The README and the guides on backups, targets and upgrades, typed as they stand."""

from __future__ import annotations

import dataclasses
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.node.network import noise
from tests.stores.bucket.service import s3_service
from tests.walks.disks import disks, plug_in
from tests.walks.lan import Lan, lan
from tests.walks.machines import Machine
from tests.walks.outputs import matches
from tests.walks.pages import Line, walk
from tests.walks.results import answers, same_tree, the_phrase
from tests.walks.walking import Walker, by_night, walking

pytestmark = pytest.mark.big
DOCUMENTS = {
    "letter.txt": b"Salve!\n",
    "draft.tmp": b"not to be kept\n",
    "taxes/2025.pdf": noise(1_200_000, "2025"),
    "taxes/2026.pdf": noise(1_500_000, "2026"),
}


@pytest.fixture
def street(tmp_path: Path) -> Iterator[Lan]:
    with lan(tmp_path) as street:
        yield street


@pytest.fixture
def media() -> Iterator[Path]:
    with disks("usb", "office", "nas") as media:
        yield media


@pytest.fixture
def walker() -> Iterator[Walker]:
    with walking({}) as walker:
        yield walker


def add(walker: Walker, machine: Machine) -> Path:
    """Install capsa on a machine; return its user's home directory."""
    walker.machines[machine.folder.name] = machine
    walker.set_up(machine.folder.name)
    return machine.folder


def with_documents(machine: Machine) -> Machine:
    for name, content in DOCUMENTS.items():
        path = machine.folder / "Documents" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    (machine.folder / ".capsa-passphrase").write_text("ann keeps every scroll\n")
    return machine


def type_all(walker: Walker, on: str, *lines: str) -> None:
    for line in lines:
        walker.type(on, Line.parse(line))


def invite_ben(walker: Walker) -> None:
    type_all(walker, "ann", "capsa up", "capsa unlock", "capsa invite > ben.txt")
    walker.carry("ben.txt", "ann", "ben")
    type_all(walker, "ben", "capsa join --name Ben --no-passphrase --invite-file ben.txt", "capsa up")
    type_all(walker, "ann", "capsa peers # until Ben is alive")


def answers_to_recover(walker: Walker) -> dict[str, str]:
    return answers("ann") | {"24 recovery words: ": the_phrase(walker), "Enter for none: ": "1"}


@pytest.mark.parametrize(
    "blocks", [walk("first backup"), [*walk("disk"), *walk("recover from a disk")]], ids=["README", "guide"]
)
def test_a_disk_and_the_words_bring_a_folder_back(walker, street, media, blocks):
    ann = add(walker, plug_in(with_documents(street.machine("ann", answers("ann"))), media))
    walker.walk([block for block in blocks if block.on == "ann"])
    shutil.rmtree(ann / ".local")
    new = add(walker, plug_in(street.machine("new laptop", answers_to_recover(walker)), media))
    walker.walk([block for block in blocks if block.on != "ann"])
    assert same_tree(ann / "Documents", new / "Documents")
    assert matches(
        "… usb was last updated on …; it has nothing newer. … This computer replaces …, which is revoked."
        " … Documents: restored … Documents had no schedule, so none was added. …",
        walker.typed[-1][2].screen,
    )


def test_a_friend_who_joins_gets_a_copy_of_the_first_backup(walker, street, media):
    add(walker, plug_in(with_documents(street.machine("ann", answers("ann"))), media))
    add(walker, street.machine("ben", answers("ben")))
    walker.walk([*walk("first backup")[:1], *walk("a friend joins")])
    type_all(walker, "ann", "capsa peers # until Ben is alive", "capsa wait", "capsa info Documents/letter.txt")
    assert "Ben" in walker.typed[-1][2].shown


def test_further_disks_get_everything_and_a_friend_imports_one(walker, street, media):
    add(walker, plug_in(with_documents(street.machine("ann", answers("ann"))), media))
    add(walker, plug_in(street.machine("ben", {}), media))
    type_all(walker, "ann", "capsa init --name Ann --copies 1 --no-passphrase")
    type_all(walker, "ann", "capsa backup Documents --to /media/usb")
    walker.walk(walk("more targets"))
    size = sum(map(len, DOCUMENTS.values()))
    assert all(_bytes_in(disk) > size for disk in media.iterdir())

    type_all(walker, "ann", "capsa up", "capsa invite > ben.txt")
    walker.carry("ben.txt", "ann", "ben")
    type_all(walker, "ben", "capsa join --name Ben --no-passphrase --invite-file ben.txt")
    walker.interrupt("ann")
    type_all(walker, "ben", "capsa up")
    walker.walk(walk("carry the disk"))
    assert json.loads(walker.run("ben", "capsa --json status").shown)["bytes"] > size


def _bytes_in(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def test_a_bucket_and_the_words_bring_a_folder_back(walker, tmp_path):
    # No node runs, so these machines need no network of their own, and reach the service on the loopback interface.
    with s3_service() as service:
        address = "s3://backups/ann --endpoint https://s3.example.net"
        key, backup, recovery = (
            dataclasses.replace(block, text=block.text.replace(address, f"s3://pool/ann --endpoint {service.url}"))
            for block in walk("bucket target")
        )
        assert service.url in backup.text and service.url in recovery.text
        ann = add(walker, with_documents(Machine(tmp_path / "ann", answers=answers("ann"))))
        type_all(walker, "ann", "capsa init --name Ann --copies 1")
        walker.walk([key, backup])
        new = add(walker, Machine(tmp_path / "new laptop", answers=answers_to_recover(walker)))
        walker.walk([recovery])
    assert same_tree(ann / "Documents", new / "Documents")


def test_a_folder_is_backed_up_scheduled_and_restored(walker, street):
    ann = add(walker, with_documents(street.machine("ann", answers("ann") | {r"\[y/N\]": "y"})))
    add(walker, street.machine("ben", {}))
    (ann / "bin").mkdir()
    (ann / "bin" / "pg_dump").write_text('#!/bin/sh\necho "CREATE DATABASE $1;"\n')
    (ann / "bin" / "pg_dump").chmod(0o700)
    type_all(walker, "ann", "echo 'PATH=~/bin:$PATH' >> .bashrc", "capsa init --name Ann --copies 1")
    invite_ben(walker)
    walker.walk([*walk("unattended backups"), *walk("backup")])

    assert 'at = "03:00"' in (ann / ".local" / "share" / "capsa" / "capsa.toml").read_text()
    assert (ann / "restored" / "2026.pdf").read_bytes() == DOCUMENTS["taxes/2026.pdf"]
    assert {name: (ann / "Documents" / name).read_bytes() for name in DOCUMENTS} == DOCUMENTS
    (ann / "Documents" / "draft.tmp").unlink()
    assert same_tree(ann / "Documents", ann / "restored" / "Documents")
    assert walker.run("ann", "capsa get -q shop.sql -o -").shown == "CREATE DATABASE shop;\n"


def test_a_node_is_restarted_and_checked(walker, street):
    add(walker, with_documents(street.machine("ann", answers("ann"))))
    add(walker, street.machine("ben", {}))
    type_all(walker, "ann", "capsa init --name Ann --copies 1")
    invite_ben(walker)
    type_all(walker, "ann", "capsa backup Documents")
    walker.walk(walk("upgrade"))


def test_the_script_for_cron_is_silent_while_all_is_well_and_names_what_is_not(walker, street):
    ann = add(walker, with_documents(street.machine("ann", answers("ann"))))
    (ann / ".capsa-passphrase").chmod(0o600)
    (ann / "Documents" / "taxes").rename(ann / "photos")
    (ann / "Documents").rename(ann / "letters")
    type_all(walker, "ann", "capsa init --name Ann --copies 1")
    walker.walk(walk("cron"))
    assert (ann / "said.txt").read_text() == ""
    night = [json.loads(line) for line in (ann / "backup.jsonl").read_text().splitlines()]
    assert {line["snapshot"]["prefix"] for line in night if "snapshot" in line} == {"letters", "photos"}

    too_deep = "/".join(["letters", *["so far " * 36] * 17])  # longer than any path that the system opens
    subprocess.run(["mkdir", "-p", too_deep], cwd=ann, check=True)
    (ann / "letters" / "new").touch()
    assert walker.run("ann", by_night("nightly.sh")).code == 1
    [told] = (ann / "said.txt").read_text().splitlines()
    assert "cannot be read: File name too long" in told
    lines = [json.loads(line) for line in (ann / "backup.jsonl").read_text().splitlines()]
    [failed] = [line["key"] for line in lines if "error" in line]
    above = too_deep.split("/")
    while len(str(ann.joinpath(*above[:-1]))) >= os.pathconf(ann, "PC_PATH_MAX"):
        above.pop()
    assert failed == "/".join(above)
    deep_folders = len(above) - 5  # all below the third level, but for the failed one; they count as files
    assert [line["snapshot"]["partial"] for line in lines if "snapshot" in line] == [True, False]
    assert [line["backup"]["new"] for line in lines if "backup" in line] == [1 + deep_folders, 0]
