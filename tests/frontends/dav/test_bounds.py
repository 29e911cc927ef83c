"""What a key may do through WebDAV, what locks protect, and the limits of requests."""

from __future__ import annotations

import pytest

import capsa
from tests.frontends.cli.inprocess import run_well
from tests.frontends.dav.conftest import ALL, LOCK, Drive, patch

pytestmark = pytest.mark.steady


def changes(drive, name, other):
    """Return the statuses of all ways to change a file."""
    bodies = {"PUT": b"x", "PROPPATCH": patch("<Z:a>1</Z:a>"), "LOCK": LOCK, "DELETE": None}
    copied = drive.ask("COPY", other, destination=drive.path(name))
    return {drive.ask(method, name, body).status for method, body in bodies.items()} | {copied.status}


def test_a_key_reaches_nothing_outside_its_folder(drive):
    with capsa.Client(drive.home) as client:
        for stored_path in (outside := f"{drive.folder}x/secret", "top"):
            client.write(stored_path, b"secret")
    drive(201, "PUT", "own", b"")
    assert drive.names("/") == [f"{drive.folder}/"]
    for path in (f"/{outside}", f"/{drive.folder}x", "/top", "/missing"):
        assert changes(drive, path, "own") == {403}
        drive(404, "GET", path)
        drive(404, "PROPFIND", path, depth="1")
        drive.move(404, path, "stolen", "COPY")
        drive.move(404, path, "stolen")
    for path in (f"/{drive.folder}/../top", f"/{drive.folder}/%2e%2e/top", f"/{drive.folder}/..%2Ftop", "/a%00"):
        drive(400, "GET", path)
        drive.move(400, "own", path)
    drive(403, "DELETE", "/")
    drive(400, "DELETE", f"/{drive.folder}/#own")
    assert drive.names() == ["own"]


def test_a_key_for_all_folders_sees_nothing_of_capsas_own_and_changes_no_backup(node, tmp_path):
    drive = Drive(node.home, node.dav, "--all-folders", *ALL, folder="kept")
    (tmp_path / "a").write_text("a")
    run_well(node.home, "backup", str(tmp_path), "--as", "kept")
    drive(201, "PUT", "/loose", b"")
    assert "kept/" in drive.names("/") and not any(name.startswith(".capsa") for name in drive.names("/"))
    assert changes(drive, "a", "/loose") == changes(drive, "/.capsa-snapshots/x", "/loose") == {403}
    assert b"backed up" in drive(403, "DELETE", "").body
    drive.move(403, "a", "/moved")
    drive.move(201, "a", "/copy", "COPY")


@pytest.mark.safety
def test_a_webdav_client_without_the_delete_permission_destroys_no_version(drive):
    keeper = Drive(drive.home, drive.url, "--folder", drive.folder, folder=drive.folder)
    keeper(201, "MKCOL", "d")
    for status, name, data in ((201, "d/a", b"1"), (204, "d/a", b"2"), (201, "b", b"3")):
        keeper(status, "PUT", name, data)
    assert b"--can" in keeper.move(403, "d/a", "c").body
    keeper.move(204, "b", "d", "COPY")
    keeper(204, "DELETE", "b")
    assert (keeper.names(), keeper.history("d/a"), keeper.history("b")) == (["d"], {1: b"1", 2: b"2"}, {1: b"3"})


def test_a_key_that_only_reads_or_only_adds_or_was_removed(drive):
    reader, adder = (
        Drive(drive.home, drive.url, "--folder", drive.folder, "--can", can, folder=drive.folder)
        for can in ("read", "add")
    )
    adder.properties("")
    adder(201, "PUT", "a", b"1")
    assert reader.read("a") == b"1" and changes(reader, "a", "a") == {403}
    for method, name, depth in (("GET", "a", "0"), ("PROPFIND", "a", "0"), ("PROPFIND", "", "1")):
        adder(403, method, name, depth=depth)
    adder.move(403, "a", "b", "COPY")
    run_well(drive.home, "access", "remove", reader.key["name"])
    reader(401, "GET", "a")
    drive(401, "GET", "a", authorization=f"Bearer {drive.key['secret']}")


def test_a_retained_file_stays_and_so_does_what_it_was_to_replace(drive):
    with capsa.Client(drive.home) as client:
        client.write(f"{drive.folder}/d/kept", b"1", retain="1d")
        client.write(f"{drive.folder}/e/other", b"2")
    drive(403, "DELETE", "d/kept")
    drive.move(403, "d/kept", "d/kept.bak")
    drive.move(403, "d", "e")
    drive.move(409, "d", "f")
    assert (drive.read("d/kept"), drive.read("e/other")) == (b"1", b"2")


def test_a_lock_binds_other_keys_also_through_its_folder_and_ends_with_its_file(drive):
    other = Drive(drive.home, drive.url, "--folder", drive.folder, *ALL, folder=drive.folder)
    drive(201, "MKCOL", "d")
    drive(201, "PUT", "b", b"")
    held = drive.lock(201, "d/a", timeout="Infinite")
    assert b"Second-359" in other(207, "PROPFIND", "d", depth="1").body
    assert changes(other, "d/a", "b") == {423}
    other(412, "PUT", "d/a", b"", **held)
    other(423, "DELETE", "d")
    other.move(423, "d", "e")
    drive(204, "DELETE", "d/a", **held)
    held = other.lock(201, "d/a")
    run_well(drive.home, "rm", f"{drive.folder}/d/a")
    other.unlock("d/a", held)


def test_a_listing_of_infinite_depth_is_refused(drive):
    drive(201, "PUT", "a", b"")
    for depth in ({}, {"depth": "Infinity"}):
        assert b"propfind-finite-depth" in drive(403, "PROPFIND", "", **depth).body
        drive(207, "PROPFIND", "a", **depth)


def prop(inner, space="x"):
    return f'<propfind xmlns="DAV:" xmlns:x="{space}"><prop>{inner}</prop></propfind>'.encode()


@pytest.mark.parametrize(
    ("status", "body"),
    [
        (413, prop(" " * 70_000)),
        (413, iter([prop(" " * 70_000)])),
        (413, prop("<a/>" * 1001)),
        (413, prop("<a>" * 40 + "</a>" * 40)),
        (413, prop("<x:a/>", "x" * 20_000)),
        (413, prop('<a x:b="" x:c=""/>', "x" * 10_000)),
        (400, b'<!DOCTYPE a [<!ENTITY b "c">]>' + prop("&b;")),
        (400, b'<?xml version="1.0" encoding="nonsense"?>' + prop("")),
        (400, prop("<a>")),
        (400, prop("<x:a/>", "}")),
        (207, iter([prop("<getetag/>")])),
        (207, b"\xef\xbb\xbf" + prop("<x:a/><b xmlns=''/>", "&quot;&lt;")),
        (207, ('<?xml version="1.0" encoding="utf-16"?>' + prop("<getetag/>").decode()).encode("utf-16")),
    ],
    ids=range(13),
)
def test_xml_is_read_within_its_limits(drive, status, body):
    if status == 207:
        assert [*drive.found("", "0", body)] == [drive.path("")]
    else:
        drive(status, "PROPFIND", "", body, depth="0")


def test_names_and_owners_past_their_limits_are_refused(drive):
    drive(400, "PUT", "x" * 256, b"")
    drive(414, "GET", "x/" * 3000)
    drive(413, "LOCK", "a", LOCK.replace(b"ann", b"x" * 3000))
    drive(405, "POST", "a", b"")
    assert drive.names() == []


def test_names_that_a_listing_would_repeat_for_each_file_are_bounded_together(drive):
    names = "".join(f"<x:p{number}/>" for number in range(100))
    drive(
        413, "PROPFIND", "", f'<propfind xmlns="DAV:" xmlns:x="{"n" * 400}"><prop>{names}</prop></propfind>', depth="1"
    )


def test_a_key_without_delete_changes_the_new_file_of_another_only_by_a_version(drive):
    other = Drive(drive.home, drive.url, "--folder", drive.folder, folder=drive.folder)
    drive(201, "PUT", "a", b"1", x_oc_mtime="1000000000")
    other(207, "PROPPATCH", "a", patch("<D:lastmodified>5</D:lastmodified>"))
    assert len(drive.history("a")) == 2


def test_a_move_that_is_refused_leaves_its_target(drive):
    for folder in "st":
        drive(201, "MKCOL", folder)
        drive(201, "PUT", f"{folder}/{folder}", b"1")
    run_well(drive.home, "publish", f"{drive.folder}/s")
    drive.move(409, "s", "t")
    assert drive.names("t/") == ["t"]
