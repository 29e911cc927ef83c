"""Make the targets of a release with its own code: `python -m tests.releases.add_targets VERSION`.

Ann has no other members, and has never run a node. Her `laptop` and her `desktop` each back up one folder, with a local
copy, to the target `shared`. In a separate network, her `netbook` backs up without a local copy to the target `sole`.
Each folder is backed up twice, and in between one file is changed, one is removed and one is added.
From 0.5.0 on, all targets have parity. From 0.6.0 on, her `tablet` has backed up to the target `moved`, and has then
joined Ben's network, so that its data directory and that target have the formats of a changed network.

The data directories and the targets go into `targets/VERSION.tar.xz`. `targets/VERSION.json` has these fields:

    phrases     for each target, the recovery words of its owner
    snapshots   for each computer, what `restore` makes of each of its snapshots by id, the oldest first

Neither file is ever made again. The data directories remember where their targets were, which is below `/dev/shm`, so
that they were on another file system than the files. Nothing is there later, so the targets count as unplugged.
"""

from __future__ import annotations

import json
import random
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any, Final

from tests.releases.add import pack
from tests.releases.capsas import COMMITS, Capsa, install
from tests.releases.homes import BEN, DESKTOP, FOLDERS, LAPTOP, MOVED, NETBOOK, SHARED, SOLE, TABLET, TARGETS, tree

_SETTINGS: Final = 'preallocation = 0\nsegment_size = "64KiB"\n'
_SMALL_SIZE: Final = 10_000
_SCAN_SIZE: Final = {LAPTOP: _SMALL_SIZE, DESKTOP: _SMALL_SIZE, TABLET: _SMALL_SIZE, NETBOOK: 140_000}
"""Small blocks stay in the data directory even without a local copy."""


def _back_up_twice(capsa: Capsa, home: Path, work: Path, *options: str | Path) -> dict[str, Any]:
    """Make two snapshots of a computer's folder; return the files of each by its id."""
    (home / "capsa.toml").write_text(_SETTINGS)
    folder, chance, snapshots = work / FOLDERS[home.name], random.Random(home.name), {}
    (folder / "sub").mkdir(parents=True)
    (folder / "to-note").symlink_to("note.txt")
    (folder / "sub" / "scan.bin").write_bytes(chance.randbytes(_SCAN_SIZE[home.name]))
    for draft in ("first", "second"):
        (folder / "note.txt").write_text(f"The {draft} note of the {home.name}.\n")
        (folder / "first.bin").unlink(missing_ok=True)
        (folder / f"{draft}.bin").write_bytes(chance.randbytes(_SMALL_SIZE))
        snapshots[capsa.ask(home, "backup", folder, *options)["snapshot"]["id"]] = tree(folder)
    return snapshots


def _join_friend(capsa: Capsa, home: Path, friend: Path) -> None:
    """Move a computer and its target into the network of a new friend, whose data directory is not kept."""
    capsa.ask(friend, "init", "--name", "Ben", "--copies", "1", "--no-passphrase")
    with capsa.up(friend, "--http", "off", listen="tcp://127.83.2.1:0"):
        capsa.ask(home, "join", "--yes", stdin=capsa.ask(friend, "invite")["invite"])
    capsa.ask(home, "target", "sync")


def make(capsa: Capsa, folder: Path, work: Path, disks: Path) -> dict[str, Any]:
    """Make the data directories and the targets in a folder; return what must come out of them."""
    phrases, snapshots = {}, {}
    for target, computer, local_copy in ((SHARED, LAPTOP, "yes"), (SOLE, NETBOOK, "no"), (MOVED, TABLET, "yes")):
        (disks / target).mkdir()
        home = folder / computer
        phrases[target] = capsa.ask(home, "init", "--name", "Ann", "--copies", "1", "--no-passphrase")["phrase"]
        snapshots[computer] = _back_up_twice(capsa, home, work, "--to", disks / target, "--local-copy", local_copy)
    [sole] = capsa.ask(folder / NETBOOK, "status")["targets"]
    assert sole["only_there"] >= _SCAN_SIZE[NETBOOK], sole
    _join_friend(capsa, folder / TABLET, work / BEN)

    (words := work / "words").write_text(phrases[SHARED])
    recovery = ("--from", disks / SHARED, "--phrase-file", words, "--name", DESKTOP, "--no-passphrase")
    capsa.ask(folder / DESKTOP, "recover", *recovery)
    snapshots[DESKTOP] = _back_up_twice(capsa, folder / DESKTOP, work, "--to", disks / SHARED, "--local-copy", "yes")
    for target in phrases:
        shutil.copytree(disks / target, folder / target)
    return {"phrases": phrases, "snapshots": snapshots}


def main(version: str) -> None:
    """Add the targets of a release to those that are kept."""
    packed, listed = TARGETS / f"{version}.tar.xz", TARGETS / f"{version}.json"
    if packed.exists() or listed.exists():
        sys.exit(f"{packed} is there already, and is never made again.")
    with tempfile.TemporaryDirectory() as place, tempfile.TemporaryDirectory(dir="/dev/shm") as disks:
        code, folder, work = (Path(place, name) for name in ("code", "kept", "work"))
        told = make(install(COMMITS[version], code), folder, work, Path(disks))
        TARGETS.mkdir(exist_ok=True)
        packed.write_bytes(pack(folder))
        listed.write_text(json.dumps(told, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
