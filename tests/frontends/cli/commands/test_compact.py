"""Packs as a user meets them: data takes little room, is sent once, and `compact` frees that of removed files."""

from __future__ import annotations

import os
import random
import shutil
from pathlib import Path

import pytest

from capsa.api.runtime import SystemClock
from capsa.client.compaction.survey import Survey
from capsa.client.link import ControlClient
from capsa.core.claims import is_page_claim
from capsa.core.encryption import padme
from capsa.core.files.caps import parse_cap
from capsa.stores.segments import SegmentStore
from tests.frontends.cli.commands.backing import ann
from tests.frontends.cli.inprocess import run

__all__ = ["ann"]
KIB = 1024


def text(seed, size):
    """Return bytes that shrink to about half, and have nothing in common with those of another seed."""
    return random.Random(seed).randbytes(size // 2).hex().encode()


def write(folder, files):
    for name, data in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(data)


def read(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def listed(ann, *words):
    return {line["key"]: line for line in ann("ls", *words).documents}


def restored(ann, *words):
    shutil.rmtree("out", ignore_errors=True)
    ann.restore("docs", "-o", "out", *words)
    return read("out/docs")


def by_cap(ann, cap):
    Path("cap").write_text(cap)
    Path("got").unlink(missing_ok=True)
    return Path("got").read_bytes() if not run(ann.home, "get", "--cap-file", "cap", "-o", "got").code else None


def stored_bytes(ann):
    return ann("status").last["bytes"]


def leave_few(ann, *store):
    """Store forty files and remove all but four, also from snapshots; return what the folder has then."""
    write(ann.docs, {f"many/{number}": text(number, 40 * KIB) for number in range(40)})
    ann(*store or ("backup", "docs"))
    for number in range(4, 40):
        (ann.docs / f"many/{number}").unlink()
    ann("rm", "--from-snapshots", *(f"docs/many/{number}" for number in range(4, 40)))
    return read(ann.docs)


@pytest.mark.gate
def test_a_backup_is_compressed_and_every_size_comes_back(ann):
    sizes = (0, 2, 256, 4096, 4098, 64 * KIB, 64 * KIB + 2, 1024 * KIB, 5000 * KIB)
    write(ann.docs, {f"text/{size}": text(size, size) for size in sizes} | {"noise": os.urandom(70 * KIB)})
    (ann.docs / "link").symlink_to("a")
    assert ann.backup()["sent"] < 0.6 * sum(sizes)
    assert restored(ann) == read(ann.docs)
    ann("get", "docs/text/5120000", "--range", "2000000-3000000", "-o", "part")
    assert Path("part").read_bytes() == text(5120000, 5120000)[2000000:3000001]


@pytest.mark.full
@pytest.mark.parametrize("index", ["kept", "deleted", "garbled"])
def test_stored_content_is_not_sent_again(ann, index):
    large = text(1, 3000 * KIB)
    write(ann.docs, {"large": large} | {f"many/{number}": text(number, 20 * KIB) for number in range(2, 30)})
    ann.backup()
    if index != "kept":
        (ann.home / "pieces.db").unlink()
    if index == "garbled":
        (ann.home / "pieces.db").write_bytes(os.urandom(9000))
    (ann.docs / "many").rename(ann.docs / "renamed")
    shutil.copytree(ann.docs / "renamed", ann.docs / "copied", copy_function=shutil.copyfile)
    write(ann.docs, {"large": large[: 999 * KIB] + b"inserted" + large[999 * KIB :], "other name": large})
    assert ann.backup()["sent"] < 600 * KIB  # at most two chunks are new
    (ann.docs / "renamed").rename(ann.docs / "again")
    assert ann.backup()["sent"] < 6 * KIB  # root pages with other times
    assert restored(ann) == read(ann.docs)


@pytest.mark.full
def test_runs_of_zeros_and_equal_files_are_stored_once(ann):
    write(ann.docs, {"zeros": bytes(20_000 * KIB)} | {f"equal/{number}": text(0, 30 * KIB) for number in range(50)})
    assert ann.backup()["sent"] < 30 * KIB
    assert restored(ann) == read(ann.docs)


@pytest.mark.full
def test_films_private_files_and_a_short_put_keep_blocks_of_their_own(ann):
    write(
        ann.folder,
        {"film": os.urandom(1500 * KIB), "secret": text(1, 99 * KIB), "note": b"x", "log": text(2, 99 * KIB)},
    )
    short = len(ann("put", "note").last["cap"])
    assert len(ann("put", "film").last["cap"]) == len(ann("put", "--private", "secret").last["cap"]) == short
    assert len(ann("put", "log").last["cap"]) > short
    assert ann("put", "--private", "log").last["new_bytes"] > 99 * KIB


@pytest.mark.full
def test_a_stream_is_packed(ann):
    dump = text(1, 2500 * KIB)
    assert run(ann.home, "put", "-", "--as", "monday", stdin=dump).last["new_bytes"] < 1500 * KIB
    again = run(ann.home, "put", "-", "--as", "tuesday", stdin=dump + b"more").last
    assert again["new_bytes"] < 300 * KIB
    assert by_cap(ann, again["cap"]) == dump + b"more"


@pytest.mark.full
def test_the_setting_turns_packs_off(ann):
    (ann.home / "capsa.toml").write_text('packs = "no"\n')
    write(ann.docs, {"large": text(1, 200 * KIB)})
    assert ann.backup()["sent"] > 200 * KIB
    assert not listed(ann)["docs/large"]["movable"]


@pytest.mark.full
def test_a_packed_file_is_copied_renamed_removed_and_restored_by_itself(ann):
    write(ann.docs, {"small": text(1, 9 * KIB), "large": text(2, 5000 * KIB)})
    ann.backup()
    caps = {name: listed(ann)[f"docs/{name}"]["cap"] for name in ("a", "small", "large")}
    for name in caps:
        ann("mv", f"docs/{name}", f"new {name}")
        ann("cp", f"new {name}", f"copies/{name}")
        ann("rm", f"copies/{name}")
        ann("bin", "restore", f"copies/{name}")
    ann("rm", "-r", "--from-snapshots", "docs")
    ann("rm", "-r", "copies")
    ann("snapshot")
    ann("bin", "empty", "--yes")
    for name, cap in caps.items():
        assert by_cap(ann, cap) == by_cap(ann, listed(ann)[f"new {name}"]["cap"]) == (ann.docs / name).read_bytes()
    ann("verify", "--deep")


@pytest.mark.safety
def test_compact_frees_the_space_of_removed_files_and_every_snapshot_still_restores(ann):
    first = leave_few(ann)
    write(ann.docs, {"many/0": b"changed"})
    ann.backup()
    ann("bin", "empty", "--yes")
    history, snapshots, before = ann("history", "docs/many/0").documents, ann.snapshots(), stored_bytes(ann)
    plan = ann("compact", "--dry-run").last
    assert plan["freed"] == ann("du").last["compactable"] > 600 * KIB
    assert stored_bytes(ann) == before
    assert ann("compact").last == plan
    ann("bin", "empty", "--yes")
    assert stored_bytes(ann) < before - plan["freed"] + 20 * KIB
    assert [one["id"] for one in ann.snapshots()] == [one["id"] for one in snapshots]
    assert (restored(ann), restored(ann, "--at", snapshots[0]["id"])) == (read(ann.docs), first)
    now = ann("history", "docs/many/0").documents
    assert [(one["id"], one["version"]) for one in now] == [(one["id"], one["version"]) for one in history]
    assert not [line for line in ann("bin", "list").documents if line["key"] in listed(ann)]
    assert ann("compact").last["rewritten"] == 0
    again = ann.backup()
    assert (again["sent"], again["changed"]) == (0, 0)
    (ann.docs / "many/1").unlink()
    ann.backup()
    assert "docs/many/1" not in listed(ann)


@pytest.mark.safety
def test_compact_keeps_the_caps_from_put_valid_unless_all_files_are_compacted(ann):
    files = leave_few(ann, "put", "-r", "docs")
    before = listed(ann)["docs/many/1"]
    assert not before["movable"]
    assert ann("compact").last["rewritten"] == 0
    done = ann("compact", "--all")
    assert done.last["rewritten"] and "new caps" in done.stderr
    ann("bin", "empty", "--yes")
    assert (by_cap(ann, before["cap"]), by_cap(ann, listed(ann)["docs/many/1"]["cap"])) == (None, files["many/1"])


@pytest.mark.safety
@pytest.mark.parametrize(
    "commands",
    [
        [("share", "docs/many/1")],
        [("share", "docs/many/1"), ("mv", "docs/many/1", "elsewhere/renamed")],
        [("share", "docs/many")],
        [("publish", "docs/many")],
    ],
    ids=["shared", "shared and renamed", "in a shared folder", "published"],
)
def test_compact_keeps_the_caps_of_shared_and_published_files_valid(ann, commands):
    files = leave_few(ann)
    cap = listed(ann)["docs/many/1"]["cap"]
    for command in commands:
        ann(*command)
    ann("compact", "--all")
    ann("bin", "empty", "--yes")
    assert by_cap(ann, cap) == files["many/1"]


@pytest.mark.full
def test_a_backup_marks_its_caps_as_movable_until_they_are_shared(ann):
    ann.backup()
    ann("share", "docs/a")
    assert {path: line["movable"] for path, line in listed(ann).items()} == {
        "docs/a": False,
        "docs/b": True,
        "docs/sub/c": True,
    }


@pytest.mark.full
def test_backups_compact_by_themselves_after_a_week(ann, monkeypatch):
    write(ann.docs, {f"gone/{number}": os.urandom(60 * KIB) for number in range(30)})
    ann.backup()
    shutil.rmtree(ann.docs / "gone")
    ann.backup("--acknowledge", "--keep-last", "1")
    assert ann("compact", "--dry-run").last["freed"] > 1500 * KIB
    now = SystemClock().now()
    monkeypatch.setattr(SystemClock, "now", lambda _: now + 8 * 86400)
    ann.backup()
    assert ann("compact", "--dry-run").last["freed"] == 0
    assert restored(ann) == read(ann.docs)


@pytest.mark.full
def test_a_restore_fetches_each_pack_once_however_the_nights_take_turns(ann, monkeypatch):
    monkeypatch.setattr("capsa.client.pack_cache._COUNT_MAX", 2)
    monkeypatch.setattr("capsa.client.gets.restore.BUDGET", 256 * KIB)
    for night in range(5):
        write(ann.docs, {f"many/{number}-{night}": text(number * 5 + night, 6 * KIB) for number in range(10)})
        ann.backup()
    fetched, fetch = [], ControlClient._fetch

    async def counted(link, request):
        found = await fetch(link, request)
        fetched.extend([request.id] if len(found) > 20 * KIB else [])
        return found

    monkeypatch.setattr(ControlClient, "_fetch", counted)
    assert restored(ann) == read(ann.docs)
    assert len(fetched) == len(set(fetched)) == 5


@pytest.mark.gate
def test_two_compressible_files_of_one_size_look_alike_to_a_holder(ann, monkeypatch):
    sizes, put = [], SegmentStore.put

    async def seen(store, claim, blocks):
        sizes.extend(len(data) for _, data in blocks if not is_page_claim(claim))
        await put(store, claim, blocks)

    monkeypatch.setattr(SegmentStore, "put", seen)
    noise, words = os.urandom(2600 * KIB), b"the same words " * 200_000
    write(ann.folder, {"even": text(1, 5000 * KIB), "uneven": (words[: 1500 * KIB] + noise + words)[: 5000 * KIB]})
    for name in ("even", "uneven"):
        sizes.clear()
        ann("put", name)
        last, full = sorted(sizes)  # of some thirty chunks, no length shows
        assert (full, last) == (2048 * KIB, padme(last))


@pytest.mark.full
def test_verify_names_the_files_of_a_lost_pack_and_the_next_backup_stores_them_again(ann):
    write(ann.docs, {"first": text(1, 9 * KIB)})
    ann.backup()
    write(ann.docs, {"second": text(2, 9 * KIB), "third": text(3, 300 * KIB)})
    ann.backup()
    lost = parse_cap(listed(ann)["docs/second"]["cap"]).root

    for segment in (ann.home / "store/segments").iterdir():
        data = bytearray(segment.read_bytes())
        if (header := data.find(lost)) >= 0:
            data[header + 5000] ^= 1
            segment.write_bytes(data)
    found = run(ann.home, "verify", "--deep")
    assert found.code and {line["key"] for line in found.documents if line.get("lost") and "key" in line} == {
        "docs/second",
        "docs/third",
    }
    assert run(ann.home, "restore", "docs", "-o", "rest").code
    assert read("rest/docs").keys() == read(ann.docs).keys() - {"second", "third"}
    ann.backup()
    assert restored(ann) == read(ann.docs)


@pytest.mark.full
def test_compact_frees_nothing_that_costs_more_in_snapshots(ann):
    write(ann.docs, {f"many/{number}": text(number, 2000) for number in range(1200)})
    ann.backup()
    write(ann.docs, {f"few/{number}": text(-number, 40 * KIB) for number in range(1, 6)})
    ann.backup()
    ann("rm", "--from-snapshots", *(f"docs/few/{number}" for number in range(2, 6)))
    assert ann("compact", "--dry-run").last["rewritten"] == ann("compact").last["rewritten"] == 0


@pytest.mark.gate
def test_compact_says_what_keeps_unused_bytes(ann):
    leave_few(ann)
    assert not ann("compact", "--dry-run").last["pinned"]
    ann("share", "docs/many/0")
    done = ann("compact")
    assert done.last["pinned"] > 500 * KIB > done.last["freed"]
    assert "share packs with files that cannot be repacked" in " ".join(done.stderr.split())


@pytest.mark.full
def test_du_surveys_only_what_changed_and_agrees_with_a_full_survey(ann, monkeypatch):
    surveyed, add, now = [], Survey.add, SystemClock().now()
    monkeypatch.setattr(Survey, "add", lambda self, need, remote: surveyed.append(need) or add(self, need, remote))
    monkeypatch.setattr(SystemClock, "now", lambda _: now)  # a new week would begin with a full survey

    def compactable():
        expected = ann("compact", "--dry-run").last["freed"]
        surveyed.clear()
        assert ann("du").last["compactable"] == expected
        return expected

    write(ann.docs, {f"many/{number:03}": text(number, 6 * KIB) for number in range(600)})
    ann.backup()
    assert (compactable(), len(surveyed) > 1200) == (0, True)
    write(ann.docs, {"many/300": b"changed"})
    ann.backup()
    assert (compactable(), len(surveyed) < 500) == (0, True)
    for number in range(100, 600):
        (ann.docs / f"many/{number}").unlink()
    ann.backup("--acknowledge")
    assert compactable() == 0
    ann("forget", *(one["id"] for one in ann.snapshots()[:2]))
    assert compactable() > 1000 * KIB
    (ann.home / "snapshots/survey").write_bytes(b"damaged")
    ann.backup()
    assert compactable() > 1000 * KIB
    ann("compact")
    assert compactable() == 0
