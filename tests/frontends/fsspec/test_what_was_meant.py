"""fsspec's calls take the files that they name, lose none on the way, and refuse what they do not understand."""

from __future__ import annotations

import itertools

import fsspec
import pytest

import capsa
from capsa.api import NewFile
from capsa.errors import UsageError

NUMBERS = itertools.count()
TWINS = ("scan[1].csv", "scan1.csv", "run[2]/a", "run[2]/in/b", "run2/a")


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("fsspec") / "home"
    capsa.create_home(folder, copies=0)
    return str(folder)


@pytest.fixture(scope="module")
def home(root):
    with capsa.Client(root) as client:
        yield client


@pytest.fixture(scope="module")
def fs(root, home):
    made = fsspec.filesystem("capsa", home=root)
    yield made
    made.close()


class Folder:
    """A stored folder of one test; each file holds its first name."""

    def __init__(self, home):
        self._home = home
        self.key = f"t{next(NUMBERS)}"

    def __truediv__(self, name):
        return f"{self.key}/{name}"

    def fill(self, *names):
        self._home.write_several([NewFile(self / name, name.encode()) for name in names])
        return {name: name for name in names}

    def files(self):
        return {one.key.partition("/")[2]: self._home.read(one.key).decode() for one in self._home.ls(self / "")}


@pytest.fixture
def d(home):
    return Folder(home)


def on_disk(folder):
    return {str(one.relative_to(folder)): one.read_text() for one in folder.rglob("*") if one.is_file()}


@pytest.mark.gate
def test_a_name_that_exists_is_read_and_listed_as_itself(fs, root, d):
    d.fill(*TWINS, "a*", "ab")
    for name in ("scan[1].csv", "a*"):
        assert fs.cat(d / name) == name.encode()
        assert fs.glob(d / name) == fs.expand_path(d / name, recursive=True) == [d / name]
        assert fs.du(d / name) == len(name)
        for given in (f"capsa://{d / name}", [f"capsa://{d / name}"]):
            assert [one.path for one in fsspec.open_files(given, home=root)] == [d / name]
    assert fs.get_mapper(d.key)["scan[1].csv"] == b"scan[1].csv"
    assert fs.glob(d / "run[2]/*") == [d / "run[2]/a", d / "run[2]/in"]
    assert fs.glob(d / "run[2]/*/") == [d / "run[2]/in"]
    assert fs.glob(d / "run[2]/**/b") == [d / "run[2]/in/b"]
    assert fs.expand_path(d / "run[2]", recursive=True, maxdepth=1) == [d / "run[2]", d / "run[2]/a", d / "run[2]/in"]
    assert fs.glob(d / "scan[0-9].csv") == [d / "scan1.csv"]


@pytest.mark.safety
@pytest.mark.parametrize(
    ("name", "options", "gone"),
    [
        ("scan[1].csv", {}, ["scan[1].csv"]),
        ("run[2]", {"recursive": True}, ["run[2]/a", "run[2]/in/b"]),
        ("run[2]", {"recursive": True, "maxdepth": 1}, ["run[2]/a"]),
        ("run[2]/a*", {}, ["run[2]/a"]),
        ("run*", {"recursive": True}, ["run[2]/a", "run[2]/in/b", "run2/a"]),
    ],
)
def test_fsspec_rm_of_a_name_with_glob_characters_removes_no_other_file(fs, d, name, options, gone):
    d.fill(*TWINS)
    fs.rm(d / name, **options)
    if "maxdepth" not in options:
        with pytest.raises(FileNotFoundError):
            fs.rm(d / name, **options)
    assert set(d.files()) == set(TWINS) - set(gone)


@pytest.mark.parametrize("how", ["get", "put", "copy", "mv"])
@pytest.mark.parametrize(
    ("name", "target", "arrived"),
    [
        ("scan[1].csv", "new", {"new": "scan[1].csv"}),
        ("run[2]", "new/", {"new/run[2]/a": "run[2]/a", "new/run[2]/in/b": "run[2]/in/b"}),
        ("run[2]/*", "new", {"new/a": "run[2]/a", "new/in/b": "run[2]/in/b"}),
    ],
)
@pytest.mark.full
def test_a_name_that_exists_is_transferred(fs, home, d, tmp_path, how, name, target, arrived):
    there = Folder(home)
    if how == "put":
        for one in TWINS:
            (tmp_path / one).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / one).write_text(one)
        fs.put(f"{tmp_path}/{name}", there / target, recursive=True)
    else:
        d.fill(*TWINS)
        getattr(fs, how)(d / name, f"{tmp_path}/{target}" if how == "get" else there / target, recursive=True)
        assert set(d.files()) == set(TWINS) - set(arrived.values() if how == "mv" else ())
    assert (on_disk(tmp_path) if how == "get" else there.files()) == arrived


@pytest.mark.gate
def test_a_move_onto_the_same_name_leaves_the_file(fs, home, d):
    files = d.fill("a/f", "caf\u00e9/\u00e9")
    for source, target in [
        (f"capsa://{d / 'a/f'}", d / "a/f"),
        (d / "a/f", f"/{d / 'a/f'}"),
        (d / "a/f", f"./{d / 'a/f'}"),
        (d / "a/f", d / "a"),
        (d / "a/*", d / "a/"),
        (d / "a", d / "a/"),
        (d / "a", d.key),
        ([d / "a/f"], [d / "a/f"]),
        (d / "caf\u00e9/\u00e9", d / "cafe\u0301/e\u0301"),
        (d / "cafe\u0301", d / "caf\u00e9"),
        (d / "cafe\u0301/*", d / "cafe\u0301/"),
    ]:
        fs.mv(source, target, recursive=True)
    assert d.files() == files
    assert not list(home.trash(d / ""))


@pytest.mark.full
def test_a_move_that_would_lose_a_file_is_refused_before_any_moves(fs, d):
    files = d.fill("a/f", "a/old/g", "b/f", "x", "y")
    for source, target in [("a", "a/new"), ("a/*", "a/old/")]:
        with pytest.raises(OSError, match="into itself"):
            fs.mv(d / source, d / target, recursive=True)
    for source, target in [
        ([d / "a/f", d / "b/f"], d / "c/"),
        ([d / "x", d / "y"], [d / "y", d / "x"]),
        ([d / "x", d / "y"], [d / "z"]),
        (d / "x", ""),
    ]:
        with pytest.raises(UsageError):
            fs.mv(source, target)
    for source in (d / "a", [d / "x", d / "none"]):
        with pytest.raises(FileNotFoundError):
            fs.mv(source, d / "c")
    assert d.files() == files


@pytest.mark.parametrize(
    ("source", "target", "options", "after"),
    [
        ("a", "b", {"recursive": True, "maxdepth": 1}, {"b/f": "a/f", "a/in/g": "a/in/g"}),
        ("a/*", "a/old/", {}, {"a/old/f": "a/f", "a/in/g": "a/in/g"}),
        (["a"], ["b"], {"recursive": True}, {"b/f": "a/f", "b/in/g": "a/in/g"}),
        ("a/in/", "a", {"recursive": True}, {"a/f": "a/f", "a/g": "a/in/g"}),
    ],
)
@pytest.mark.full
def test_a_move_takes_away_only_what_arrived(fs, d, source, target, options, after):
    d.fill("a/f", "a/in/g")
    fs.mv(*([d / one[0]] if isinstance(one, list) else d / one for one in (source, target)), **options)
    assert d.files() == after


@pytest.mark.full
def test_what_lies_at_the_top_goes_into_a_folder_and_back(fs, d):
    d.fill("f")
    fs.pipe({"top": b"top", "tops/a": b"tops/a"})
    fs.mv("top", d.key)
    fs.mv("tops", d / "", recursive=True)
    assert d.files() == {"f": "f", "top": "top", "tops/a": "tops/a"}
    fs.mv(d / "top", "/")
    assert fs.cat("top") == b"top"


@pytest.mark.full
def test_a_folder_is_copied_into_itself_once(fs, d):
    d.fill("a/f")
    fs.copy(d / "a", d / "a/old", recursive=True)
    assert d.files() == {"a/f": "a/f", "a/old/f": "a/f"}


@pytest.mark.full
def test_copies_and_moves_keep_privacy_copies_and_versions(fs, home, d):
    for content in (b"1", b"2"):
        fs.pipe_file(d / "a/f", content, private=True, copies=3, wait=False)
    cap = home.share(d / "a/f")
    fs.cp_file(d / "a/f", d / "file")
    fs.copy(d / "a", d / "folder", recursive=True)
    fs.copy(d / "a/f", d / "anew", wait=False)
    fs.mv(d / "a/f", d / "a/g")
    fs.mv(d / "a", d / "b", recursive=True)
    assert d.files() == dict.fromkeys(("anew", "b/g", "file", "folder/f"), "2")
    assert {(one.private, one.copies) for one in (home.details(d / name) for name in d.files())} == {(True, 3)}
    assert (home.read(d / "b/g", version=1), home.read(cap)) == (b"1", b"2")


@pytest.mark.full
def test_a_retained_file_is_copied_but_not_moved(fs, d):
    fs.pipe_file(d / "a", b"a", retain="1d")
    with pytest.raises(PermissionError, match="retained"):
        fs.mv(d / "a", d / "b")
    fs.copy(d / "a", d / "c")
    assert d.files() == {"a": "a", "c": "a"}


@pytest.mark.full
def test_a_transaction_that_fails_changes_nothing(fs, d, tmp_path):
    files = d.fill("a", "b")
    (tmp_path / "e").write_text("e")

    def change():
        fs.copy(d / "b", d / "c")
        fs.mv(d / "a", d / "d")
        fs.rm(d / "b")
        fs.put(str(tmp_path / "e"), d / "e")

    with pytest.raises(ZeroDivisionError), fs.transaction:
        change()
        raise ZeroDivisionError
    assert d.files() == files
    with fs.transaction:
        change()
    assert d.files() == {"c": "b", "d": "a", "e": "e"}


@pytest.mark.parametrize("top", ["", "/", ".", "./", "capsa://", "capsa:///"])
def test_the_top_folder_is_neither_removed_nor_moved(fs, d, top):
    files = d.fill("a")
    for call in (
        lambda: fs.rm(top, recursive=True),
        lambda: fs.rm([d / "a", top], recursive=True, maxdepth=2),
        lambda: fs.rm_file(top),
        lambda: fs.mv(top, "elsewhere", recursive=True),
    ):
        with pytest.raises(UsageError):
            call()
    assert d.files() == files


def test_what_is_not_understood_changes_nothing(fs, root, d, tmp_path):
    files, local = d.fill("a", "b"), tmp_path / "local"
    local.write_text("local")
    mistyped = fsspec.filesystem("capsa", home=root, privat=True)
    for call in (
        lambda: fs.open(d / "a", "wb", overwrite=False),
        lambda: fs.pipe(d / "a", b"x", if_not_exists=True),
        lambda: fs.pipe_file(d / "a", b"x", mode="x"),
        lambda: fs.put(str(local), d / "a", overwrite=False),
        lambda: fs.put(str(local), d / "a", mode="created"),
        lambda: fs.put("", d / "here", recursive=True),
        lambda: fs.get(d / "a", str(local), overwrite=False),
        lambda: fs.copy(d / "b", d / "a", overwrite=False),
        lambda: fs.mv(d / "b", d / "a", dry_run=True),
        lambda: mistyped.pipe(d / "a", b"x"),
        lambda: mistyped.rm(d / "a"),
    ):
        with pytest.raises((UsageError, ValueError)):
            call()
    assert (d.files(), local.read_text(), mistyped.cat(d / "a")) == (files, "local", b"a")


def test_options_of_a_put_can_be_given_with_an_address(root, home, d):
    with fsspec.open(f"capsa://{d / 'a'}", "wb", home=root, private=True) as file:
        file.write(b"a")
    assert home.details(d / "a").private


@pytest.mark.full
def test_creating_replaces_nothing(fs, d, tmp_path):
    files, local = d.fill("a", "b", "in/a"), tmp_path / "local"
    local.write_text("local")
    for call in (
        lambda: fs.put(str(local), d / "a", mode="create"),
        lambda: fs.get(d / "a", str(local), mode="create"),
        lambda: fs.copy(d / "b", d / "a", mode="create"),
        lambda: fs.mv(d / "b", d / "a", mode="create"),
        lambda: fs.mv(d / "in/", d.key, recursive=True, mode="create"),
    ):
        with pytest.raises(FileExistsError):
            call()
    assert (d.files(), local.read_text()) == (files, "local")


@pytest.mark.parametrize("theirs", [b"", b"other"])
def test_of_two_that_create_a_file_one_fails_even_with_equal_bytes(fs, d, theirs):
    with pytest.raises(FileExistsError), fs.open(d / "lock", "xb", new_version=True):
        fs.pipe_file(d / "lock", theirs, mode="create")
    assert fs.cat(d / "lock") == theirs
