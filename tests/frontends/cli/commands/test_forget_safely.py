"""Forgetting frees what the owner gives up, and keep rules never give up the last intact version on a target."""

from __future__ import annotations

import pytest

from capsa.client.link import ControlClient
from capsa.client.snapshots.read_back import ReadBack
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, film, objects_of
from tests.frontends.cli.inprocess import run
from tests.stores.targets.parity_files import remove_parity

__all__ = ["ann"]
pytestmark = pytest.mark.full


def listed(ann):
    return [one["id"] for one in ann("snapshots").documents]


def back_up(ann, *options, code=0):
    return ann.backup("--local-copy", "no", *options, code=code).last["snapshot"]["id"]


def rot(objects):
    path = max(objects, key=lambda one: one.stat().st_size)
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)
    remove_parity(path)


@pytest.mark.parametrize("deletes_first", [True, False])
def test_a_file_whose_snapshot_was_forgotten_gets_no_new_one(ann, deletes_first):
    first = ann.backup("--to", ann.usb).last["snapshot"]["id"]
    write(ann.docs, {"linux.iso": film("iso")})
    large = ann.backup().last["snapshot"]["id"]
    steps = [(ann.docs / "linux.iso").unlink, lambda: ann("forget", large)]
    for step in steps if deletes_first else reversed(steps):
        step()
    last = ann.backup().last["snapshot"]["id"]
    assert set(listed(ann)) == {first, last}
    assert [one["state"] for one in ann("find", "linux").documents] == ["bin"]


def test_a_file_that_was_stored_after_the_forgotten_snapshot_still_gets_one(ann):
    ann("forget", ann.backup("--to", ann.usb).last["snapshot"]["id"])
    write(ann.docs, {"draft": "only stored"})
    run(ann.home, "put", "-r", str(ann.docs))
    (ann.docs / "draft").unlink()
    done = ann.backup()
    [extra] = set(listed(ann)) - {done.last["snapshot"]["id"]}
    assert f"such as docs/draft, so the extra snapshot {extra}" in done.stderr
    assert ann.restored("--at", extra)["draft"] == "only stored"


@pytest.mark.safety
def test_keep_rules_spare_the_last_intact_version_of_a_file_that_is_corrupt_on_the_target(ann):
    first, intact = back_up(ann, "--to", ann.usb), read(ann.docs)
    before = objects_of(ann.usb)
    write(ann.docs, {"sub/film": film("second")})
    back_up(ann)
    rot(set(objects_of(ann.usb)).difference(before))
    judged = {one["id"]: one["kept_by"] for one in ann("forget", "--keep-last", 1).documents if "id" in one}
    assert judged[first]
    assert ann.restored("--at", first) == intact
    write(ann.docs, {"sub/film": film("third")})
    last = back_up(ann, "--keep-last", 1)
    assert listed(ann) == [last]
    assert ann.restored() == read(ann.docs)


def test_damage_that_all_snapshots_share_does_not_stop_the_keep_rules(ann):
    back_up(ann, "--to", ann.usb)
    before = objects_of(ann.usb)
    write(ann.docs, {"note": "second"})
    last = back_up(ann)
    rot(before)
    ann("forget", "--keep-last", 1)
    assert listed(ann) == [last]


def test_keep_rules_wait_only_for_data_that_is_on_the_unplugged_disk(ann):
    first = back_up(ann, "--to", ann.usb)
    write(ann.docs, {"sub/film": film("second")})
    back_up(ann)
    plug_in = ann.unplug(ann.usb)
    for number in range(2):
        write(ann.docs, {"note": film(number)})
        last = back_up(ann, "--keep-last", 1, code=4)
    assert set(listed(ann)) == {first, last}
    done = ann.backup("--keep-last", 1, code=4)
    assert "spare 1 older snapshot of docs" in done.stderr
    last = done.last["snapshot"]["id"]
    plug_in()
    ann("forget", "--keep-last", 1)
    assert listed(ann) == [last]


def test_only_the_changes_are_read_back(ann, monkeypatch):
    write(ann.docs, {"image": (image := "".join(film(number) for number in range(40)))})
    back_up(ann, "--to", ann.usb)
    for number in range(3):
        write(ann.docs, {"image": f"{image}{number}"})
        back_up(ann)
    sizes, can_read = [], ReadBack._can_read

    async def measure(self, block):
        sizes.append(len(await ControlClient.fetch(self._link, block)))
        return await can_read(self, block)

    monkeypatch.setattr(ReadBack, "_can_read", measure)
    ann("forget", "--keep-last", 1)
    assert len(listed(ann)) == 1
    assert 0 < sum(sizes) < len(image) / 4


def test_the_newest_snapshot_is_not_read_back_if_the_next_kept_one_is_intact(ann, monkeypatch):
    first = back_up(ann, "--to", ann.usb)
    write(ann.docs, {"note": "second"})
    following = back_up(ann)
    write(ann.docs, {"photo": film("photo")})
    back_up(ann)
    compared, find = [], ReadBack.find_irreplaceable

    async def note(self, older, newer):
        compared.append(newer.id)
        return await find(self, older, newer)

    monkeypatch.setattr(ReadBack, "find_irreplaceable", note)
    ann("forget", "--keep-last", 2)
    assert first not in listed(ann)
    assert len(compared) == 1 and compared[0].startswith(following)


@pytest.mark.parametrize("options", [["--dry-run"], []])
def test_forget_describes_snapshots_on_a_disk_as_their_listing_does(ann, options):
    ann.backup("--to", ann.usb)
    write(ann.docs, {"note": "second"})
    ann.backup()
    listed = ann("snapshots").documents
    assert [snapshot["complete"] for snapshot in listed] == [True, True]

    older, newer, *_ = ann("forget", "--keep-last", 1, *options).documents

    assert older == {**listed[0], "forgotten": True, "kept_by": []}
    assert newer == {**listed[1], "forgotten": False, "kept_by": ["last"]}
