"""`Client.copy` and `Client.move` at a home by itself."""

from __future__ import annotations

import os
import unicodedata
from datetime import timedelta
from unittest import mock

import pytest

import capsa
from capsa.client.encode.roots import RootReader
from capsa.client.puts import moves
from capsa.errors import NotFoundError, RefusedError, SurpriseError, UsageError
from tests.node.network import noise


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    folder = tmp_path_factory.mktemp("moves") / "home"
    capsa.create_home(folder, name="ann", copies=0)
    with capsa.Client(folder) as client:
        yield client


@pytest.fixture
def home(client):
    """The home without files, but for retained ones."""
    for top in {file.key.partition("/")[0] for file in client.ls() if not file.key.startswith("retained")}:
        client.remove(top, recursive=True)
    return client


def stored(home, prefix=""):
    return {file.key: home.read(file.key) for file in home.ls(prefix) if prefix or not file.key.startswith("retained")}


def fill(home, **files):
    for path, data in files.items():
        home.write(path.replace("_", "/"), data)


@pytest.mark.gate
def test_a_move_keeps_versions_caps_and_time_and_the_file_has_its_new_name(home):
    contents = [b"first", noise(100_000), b"third"]
    caps = [home.write("draft.tmp", data, new_version=True).cap for data in contents]
    before = home.history("draft.tmp")
    [moved] = home.move("draft.tmp", "papers/final.html")
    assert (moved.source, moved.key, moved.versions, moved.new_bytes) == ("draft.tmp", "papers/final.html", 3, 0)
    assert stored(home) == {"papers/final.html": b"third"}
    after = home.history("papers/final.html")
    assert [(one.number, one.file.mtime) for one in after] == [(one.number, one.file.mtime) for one in before]
    assert [home.read("papers/final.html", version=number) for number in (1, 2, 3)] == contents
    assert [home.read(cap) for cap in caps] == contents
    assert (moved.cap, moved.version) == (after[0].file.cap, after[0].id)
    assert after[0].file.media_type == "text/html"


@pytest.mark.gate
def test_what_moved_is_not_in_the_bin(home):
    home.write("moving", b"here")
    home.move("moving", "moved")
    assert list(home.trash("moving")) == []
    assert [(one.key, one.state) for one in home.find("mov")] == [("moved", "current")]
    with pytest.raises(NotFoundError, match="was moved"):
        home.restore("moving")


@pytest.mark.gate
def test_a_copy_has_one_version_and_a_repeat_changes_nothing(home):
    for data in (b"old", b"new"):
        home.write("a", data, new_version=True)
    assert [one.unchanged for _ in range(2) for one in home.copy("a", "b")] == [False, True]
    home.copy("a", "c", version=1)
    assert stored(home) == {"a": b"new", "b": b"new", "c": b"old"}
    assert len(home.history("b")) == 1


@pytest.mark.gate
def test_an_older_version_is_copied_onto_its_own_path(home):
    for data in (b"old", b"new"):
        home.write("back", data, new_version=True)
    home.copy("back", "back", version=1, new_version=True)
    assert (home.read("back"), len(home.history("back"))) == (b"old", 3)


@pytest.mark.gate
def test_a_retained_file_is_copied_but_not_moved_and_nor_is_its_folder(home):
    home.write("retained/a", b"free")
    home.write("retained/z", b"kept", retain=timedelta(days=1))
    for source in ("retained/z", "retained"):
        with pytest.raises(RefusedError, match="retained until"):
            home.move(source, "elsewhere")
    assert (stored(home), len(stored(home, "retained"))) == ({}, 2)
    [copy] = home.copy("retained/z", "z")
    assert (copy.retain_until, home.remove("z")[0].versions) == (None, 1)


NFD = unicodedata.normalize("NFD", "dir/café")


@pytest.mark.parametrize(
    ("source", "target"),
    [
        *(("dir/café", target) for target in ("dir/café", NFD, "./dir/café", "/dir/café", "dir/", "dir/café/x")),
        *(("dir", target) for target in ("dir", "dir/", "dir/old", ".", "/", "")),
        *((source, "new") for source in (".", "/", "")),
        (NFD, "dir/café"),
    ],
)
def test_nothing_is_moved_onto_or_into_itself(client, source, target):
    client.write("dir/café", b"only copy")
    with pytest.raises(UsageError):
        client.move(source, target, new_version=True)
    assert stored(client, "dir") == {"dir/café": b"only copy"}


@pytest.mark.gate
def test_names_that_differ_in_case_or_begin_alike_are_others(home):
    fill(home, a_x=b"1", ab=b"2")
    home.write("a.txt", b"3")
    home.move("a", "A")
    assert stored(home) == {"A/x": b"1", "a.txt": b"3", "ab": b"2"}


@pytest.mark.safety
def test_moving_onto_a_different_file_is_refused_or_keeps_that_file_as_a_version(home):
    fill(home, one=b"1", two=b"2", same=b"1")
    with pytest.raises(RefusedError, match="different content"):
        home.move("one", "two")
    with pytest.raises(SurpriseError):
        home.move("one", "two", new_version=True, expected=lambda version: version is None)
    home.move("same", "one")
    home.move("one", "two", new_version=True)
    assert stored(home) == {"two": b"1"}
    assert [home.read(one.file.cap) for one in home.history("two")] == [b"1", b"1", b"2"]


@pytest.mark.gate
@pytest.mark.parametrize(("source", "target"), [("f", "d"), ("d", "f"), ("d", "f/"), ("d/x", "d"), ("d/d", "d")])
def test_a_file_does_not_become_a_folder_nor_does_a_folder_overwrite_itself(home, source, target):
    fill(home, f=b"1", d_x=b"2", d_d_x=b"2", d_d_d_x=b"4")
    before = stored(home)
    with pytest.raises(RefusedError):
        home.move(source, target, new_version=True)
    assert stored(home) == before


@pytest.mark.gate
def test_folders_are_merged_only_on_request_and_not_at_all_if_one_file_is_in_the_way(home):
    fill(home, a_1=b"1", a_2=b"2", b_2=b"other", c_3=b"3")
    with pytest.raises(RefusedError, match="folder c exists"):
        home.move("a", "c")
    with mock.patch.object(moves, "VERSIONS_MAX", 1), pytest.raises(RefusedError, match="b/2 is already stored"):
        home.move("a", "b", merge=True)
    home.move("a", "c", merge=True)
    home.move("c", "b/")
    assert stored(home) == {"b/2": b"other", "b/c/1": b"1", "b/c/2": b"2", "b/c/3": b"3"}


@pytest.mark.gate
def test_a_path_that_would_be_too_long_stops_the_move_before_it_begins(home):
    fill(home, a_1=b"1", **{"a_" + "z" * 250: b"2"})
    with pytest.raises(UsageError, match="longer"):
        home.move("a", "/".join(["b" * 200] * 4))
    with pytest.raises(NotFoundError):
        home.move("nothing", "b")
    assert len(stored(home, "a/")) == 2


@pytest.mark.gate
@pytest.mark.parametrize("act", ["copy", "move"])
def test_links_empty_folders_times_and_permissions_come_along(home, tmp_path, act):
    tree = tmp_path / "tree"
    (tree / "sub" / "empty").mkdir(parents=True)
    (tree / "sub" / "run").write_bytes(b"#!")
    (tree / "link").symlink_to("sub/run")
    for path, mode in (("sub/run", 0o700), ("sub/empty", 0o710), ("sub", 0o750), (".", 0o711)):
        (tree / path).chmod(mode)
        os.utime(tree / path, ns=(mode * 10**9,) * 2)
    list(home.put_folder(tree))
    with mock.patch.object(moves, "VERSIONS_MAX", 2):
        done = getattr(home, act)("tree", "bush")
    assert [one.key for one in done] == ["bush/link", "bush/sub/empty", "bush/sub/run"]
    list(home.get_folder("bush", tmp_path))

    def look(top):
        paths = [top / path for path in ("sub/run", "sub/empty", "sub", ".")]
        return (top / "link").readlink(), [(path.stat().st_mode, path.stat().st_mtime_ns) for path in paths]

    assert look(tmp_path / "bush") == look(tree)


@pytest.mark.gate
def test_a_folder_keeps_its_permissions_when_its_only_file_is_renamed(home, tmp_path):
    (tmp_path / "only").mkdir(mode=0o710)
    (tmp_path / "only" / "a").write_bytes(b"a")
    list(home.put_folder(tmp_path / "only"))
    home.move("only/a", "only/b")
    (tmp_path / "out").mkdir()
    list(home.get_folder("only", tmp_path / "out"))
    assert (tmp_path / "out" / "only").stat().st_mode & 0o777 == 0o710


@pytest.mark.gate
def test_more_versions_than_one_head_takes_keep_their_order(home):
    for number in range(5):
        home.write("many/a", b"%d" % number, new_version=True)
    home.write("many/b", b"b")
    with mock.patch.object(moves, "VERSIONS_MAX", 2):
        assert [one.versions for one in home.move("many", "lots")] == [5, 1]
    assert [home.read(one.file.cap) for one in home.history("lots/a")] == [b"4", b"3", b"2", b"1", b"0"]
    assert stored(home, "many") == {}


@pytest.mark.gate
def test_a_snapshot_shows_the_old_name(home):
    home.write("snapped/old", b"then")
    snapshot = home.snapshot("snapped")
    home.move("snapped/old", "snapped/new")
    assert [file.key for file in home.ls("snapped", at=snapshot)] == ["snapped/old"]
    home.bring_back("snapped/old", snapshot)
    assert stored(home) == {"snapped/new": b"then", "snapped/old": b"then"}


def test_a_private_write_of_the_same_bytes_is_private_and_a_repeat_reads_no_root_page(home):
    home.write("diary", b"dear")
    assert not home.write("diary", b"dear", private=True).unchanged and home.details("diary").private
    assert home.write("diary", b"dear", private=True).unchanged and len(home.history("diary")) == 2
    with mock.patch.object(RootReader, "search", side_effect=AssertionError):
        assert home.write("diary", b"dear", private=True).unchanged
    with pytest.raises(RefusedError):
        home.write("diary", b"other", private=True)


def test_a_private_put_of_a_file_with_a_new_time_is_private(home, tmp_path):
    (path := tmp_path / "diary").write_bytes(b"dear")
    home.put(path)
    os.utime(path, (1e9, 1e9))
    home.put(path, private=True, new_version=True)
    assert (home.details("diary").private, home.info("diary").mtime.year) == (True, 2001)
