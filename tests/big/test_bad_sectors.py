"""A target of 1 GB gives every file back from a read-only disk, after scattered bad sectors and after a burst."""

from __future__ import annotations

import random
import shutil

import pytest

from tests.big.disks import MB, compare, mounted
from tests.frontends.cli.commands.target_owner import Ann, objects_of
from tests.stores.targets.read_errors import fail_reads, invert

pytestmark = pytest.mark.big
SECTOR = 4096


@pytest.fixture(scope="module")
def ann(tmp_path_factory):
    ann, rng = Ann(tmp_path_factory.mktemp("sectors")), random.Random(0)
    for number, size in enumerate([200 * MB, *[4 * MB] * 175, *[50_000] * 2000]):
        (ann.docs / str(number)).write_bytes(rng.randbytes(size))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            "capsa.api.targets.addresses.disk_of", lambda path: not {"disks", "read-only"}.isdisjoint(path.parts)
        )
        ann.backup("--to", ann.usb, "--local-copy", "no")
        yield ann
    shutil.rmtree(ann.folder)


def recover_despite(ann, ranges, fault, folder, monkeypatch):
    """Damage some `(path, offset, size)`, recover and compare all files, and return the count of corrected sectors."""
    inverted = ranges if fault == "wrong bytes" else []
    if not inverted:
        bad = [(path.stat().st_ino, offset, offset + size) for path, offset, size in ranges]

        def fails(status, start, stop):
            return any(inode == status.st_ino and start < end and begin < stop for inode, begin, end in bad)

        fail_reads(monkeypatch, fails)
    for one in inverted:
        invert(*one)
    try:
        with mounted(folder / "read-only", "--bind", "-o", "ro", ann.usb) as disk:
            ann.recover(disk)
            ann("restore", "docs", "-o", folder / "out")
            compare(ann.docs, folder / "out" / "docs")
            return ann("target", "list").last["corrected_sectors"]
    finally:
        shutil.rmtree(folder / "out", ignore_errors=True)
        for one in inverted:
            invert(*one)


@pytest.mark.parametrize(("seed", "fault"), [(1, "wrong bytes"), (2, "read errors"), (3, "wrong bytes")])
def test_every_file_is_recovered_after_fifty_bad_sectors(ann, fault, seed, tmp_path, monkeypatch):
    # The sectors are drawn from all files of the target, whose folders have random names.
    files = sorted((one for one in ann.usb.rglob("*") if one.is_file()), key=lambda one: (one.name, one.parent.name))
    sectors = [(path, offset, SECTOR) for path in files for offset in range(0, path.stat().st_size, SECTOR)]
    assert len(sectors) * SECTOR > 1000 * MB
    bad = random.Random(seed).sample(sectors, 50)
    assert 30 <= recover_despite(ann, bad, fault, tmp_path, monkeypatch) <= 50


@pytest.mark.parametrize(("position", "fault"), [(0.5, "read errors"), (1.0, "wrong bytes")])
def test_every_file_is_recovered_after_a_burst_in_a_full_object(ann, fault, position, tmp_path, monkeypatch):
    smallest, burst = [one for one in objects_of(ann.usb) if one.stat().st_size > 14 * MB][-1], 512 * 1024
    offset = int(position * (smallest.stat().st_size - burst))
    assert recover_despite(ann, [(smallest, offset, burst)], fault, tmp_path, monkeypatch) > 0
