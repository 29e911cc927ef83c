"""A call changes what it names and nothing else, and refuses what it does not understand."""

from __future__ import annotations

import pytest

import capsa
from capsa.api import NewFile
from capsa.errors import SurpriseError, UsageError
from tests.frontends.cli.inprocess import run


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("meant") / "home"
    capsa.create_home(folder, copies=0)
    return folder


@pytest.fixture(scope="module")
def home(root):
    with capsa.Client(root) as client:
        client.write("kept", b"1")
        client.write("kept", b"2", new_version=True)
        yield client


def keys(files):
    return [file.key for file in files]


@pytest.mark.parametrize("name", ["", "/", "./", "//"])
def test_what_an_empty_variable_leaves_of_a_name_removes_nothing(home, root, name):
    with pytest.raises(UsageError, match="path is empty"):
        home.remove(name, recursive=True)
    assert run(root, "rm", "-r", name).code == 2
    assert home.read("kept") == b"2"


def test_one_version_is_not_taken_for_all(home):
    with pytest.raises(UsageError, match="one file"):
        home.remove("kept", version=1, recursive=True)
    assert len(home.history("kept")) == 2


def test_a_cap_is_not_repeated_by_a_removal(home):
    cap = home.share("kept")
    with pytest.raises(UsageError) as refused:
        home.remove(cap)
    assert cap not in str(refused.value)


@pytest.mark.gate
def test_a_recursive_removal_heeds_its_condition(home):
    stored = home.write("if/a", b"a")
    home.write("if/b", b"b")
    for path in ("if/a", "if", "."):
        with pytest.raises(SurpriseError):
            home.remove(path, recursive=True, expected=lambda held: held == "another")
    assert keys(home.remove("if/a", recursive=True, expected=lambda held: held == stored.version)) == ["if/a"]
    assert keys(home.remove("if", recursive=True, expected=lambda held: held is None)) == ["if/b"]


def test_an_unknown_option_is_refused(home, tmp_path):
    (tmp_path / "a").write_bytes(b"a")
    for call in (
        lambda: home.write("typo", b"a", privat=True),
        lambda: home.write("typo", b"a", snapshot=True),
        lambda: home.put(tmp_path / "a", "typo", expected=lambda held: False),
        lambda: home.write_several([NewFile("typo", b"a")], retian="1y"),
        lambda: list(home.put_folder(tmp_path, "typo", dry_run=True)),
        lambda: list(home.find(older_than="1y")),
    ):
        with pytest.raises(UsageError, match="has no option"):
            call()
    assert not keys(home.ls("typo"))


def test_one_pattern_to_exclude_is_not_taken_letter_by_letter(home, tmp_path):
    for name in ("a.txt", "b.tmp"):
        (tmp_path / name).touch()
    list(home.put_folder(tmp_path, "letters", exclude="*.tmp"))
    assert keys(home.ls("letters/")) == ["letters/a.txt"]


def test_an_empty_path_is_not_the_current_folder(home, root, tmp_path, monkeypatch):
    (tmp_path / "stray").touch()
    monkeypatch.chdir(tmp_path)
    with pytest.raises(UsageError):
        list(home.put_folder("", "here", mirror=True))
    assert run(root, "put", "-r", "", "--as", "here", "--mirror").code
    assert not keys(home.ls("here"))


def test_an_empty_home_is_not_the_usual_one(home, root, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    assert run("", "rm", "kept", environment={"CAPSA_HOME": str(root)}).code == 2
    with pytest.raises(UsageError, match="empty"):
        capsa.AsyncClient("")
    assert home.read("kept") == b"2"


def test_a_name_that_exists_is_found_rather_than_what_it_matches(home):
    names = ["scan[1].csv", "scan1.csv", "scan2.csv", "*.csv", "[2024-01] trip/a"]
    home.write_several([NewFile(f"found/{name}", name.encode()) for name in names])
    assert keys(home.find("scan[1].csv")) == keys(home.find("found/scan[1].csv")) == ["found/scan[1].csv"]
    assert keys(home.find("scan[1].csv", larger=100)) == []
    assert keys(home.find("[2024-01] trip")) == ["found/[2024-01] trip/"]
    assert keys(home.find("scan[12].csv")) == ["found/scan1.csv", "found/scan2.csv"]
    assert len(keys(home.find("*.csv"))) == 4
    home.remove("found/scan[1].csv")
    assert keys(home.find("scan[1].csv")) == ["found/scan1.csv", "found/scan[1].csv"]
    assert keys(home.find("scan[1].csv", deleted=True)) == ["found/scan[1].csv"]
