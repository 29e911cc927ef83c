"""Attributes that a backup cannot store are an error of every run, until they are gone or the owner accepts that."""

from __future__ import annotations

import errno
import os
import time
from pathlib import Path

import pytest

from capsa import Client
from capsa.api.results import FailedFile
from capsa.api.runtime import SystemClock
from capsa.client.scan import attributes, mounts
from capsa.core.backup.history import FolderHistory
from capsa.errors import CapsaError, IncompleteError
from capsa.frontends.http.routes import remedies
from tests.frontends.cli.commands.backing import ann, deny, on_opening, read, write
from tests.frontends.cli.commands.nights import night
from tests.frontends.http.handlers import call_from_page

__all__ = ["ann"]
pytestmark = pytest.mark.full
LARGE = {b"user.large": bytes(8000), b"user.small": b"x"}


@pytest.fixture
def extended(ann, monkeypatch):
    """The extended attributes by file name, where None is unreadable. An `errno` in their place fails the listing."""
    files = {}

    def list_extended(path):
        if isinstance(found := files.get(Path(path).name, {}), int):
            raise OSError(found, os.strerror(found))
        return sorted(found)

    monkeypatch.setattr(attributes, "list_extended", list_extended)
    monkeypatch.setattr(attributes, "get_extended", lambda path, name: files[Path(path).name][name])
    # Later backups skip the files only if these are not too new.
    monkeypatch.setattr(SystemClock, "now", lambda _: time.time() + 3600)
    return files


@pytest.mark.safety
@pytest.mark.parametrize(
    ("name", "found", "dropped"),
    [
        pytest.param("a", LARGE, "user.large", id="too large"),
        pytest.param("sub", {b"user.secret": None}, "user.secret", id="unreadable, of a folder"),
        pytest.param("a", errno.E2BIG, "its extended attributes", id="too many to list"),
    ],
)
def test_a_backup_that_drops_an_attribute_stores_the_rest_and_fails_on_every_run(ann, extended, name, found, dropped):
    extended[name] = found
    for _ in range(2):
        done = ann.backup(code=1)
        assert done["dropped_attributes"] == {f"docs/{name}": [dropped]}
        assert not (done["failed"] or done["snapshot"]["partial"])
    assert ann.restore("docs", "-o", "out")["lacking"] and read("out/docs") == read("docs")


def test_the_hint_ends_the_error_for_these_attributes_only(ann, extended):
    extended["a"] = LARGE
    ann(*ann.backup(code=1)["warnings"][-1].partition("run: capsa ")[2].split())
    assert not ann.backup()["warnings"] and "stored without" not in str(ann("status").last)
    extended.update(a=LARGE | {b"user.other": None}, b=LARGE)
    write(ann.docs, {"b": "edited"})
    assert ann.backup(code=1)["dropped_attributes"].keys() == {"docs/a", "docs/b"}


@pytest.mark.parametrize("options", [(), ("--exclude", "a")], ids=["removed", "excluded"])
def test_removing_the_attribute_or_excluding_its_file_ends_the_error(ann, extended, options):
    extended["a"] = LARGE
    ann.backup(code=1)
    extended["a"] = LARGE if options else {}
    ann.backup(*options)
    assert "stored without" not in str(ann("status").last)


def test_accepting_attributes_and_accepting_changes_are_separate(ann, extended):
    extended["a"] = LARGE
    for text in ("good", "spoilt"):
        write(ann.docs, {f"letter {number}": text for number in range(30)})
        ann.backup(code=1)
    assert ann("acknowledge", "--attributes").last == {"attributes": 1}
    assert "removed or changed" in str(ann("status").last["reasons"])
    extended["b"] = LARGE
    write(ann.docs, {"b": "edited"})
    ann.backup("--acknowledge", code=1)
    ann("acknowledge")
    ann.backup(code=1)


@pytest.mark.safety
def test_python_raises_after_the_snapshot_unless_a_partial_result_is_accepted(ann, extended):
    extended["a"], errors = LARGE, []
    with Client(ann.home, passphrase="") as client:
        with pytest.raises(IncompleteError, match=r"docs/a is stored without user\.large") as raised:
            client.backup(ann.docs)
        assert not raised.value.retryable and len(client.snapshots()) == 1
    with Client(ann.home, passphrase="", on_incomplete=errors.append) as client:
        assert client.backup(ann.docs).exit_code == 1 and len(errors) == 1
        assert client.acknowledge_attributes("docs") == 1
        assert client.backup(ann.docs).exit_code == 0 and len(errors) == 1


def test_python_also_raises_if_a_file_could_not_be_stored(ann, monkeypatch):
    on_opening(monkeypatch, "docs/a", deny)
    with Client(ann.home, passphrase="") as client:
        with pytest.raises(IncompleteError, match="1 file could not be stored"):
            client.backup(ann.docs)
        assert [one.partial for one in client.snapshots()] == [True]


@pytest.mark.safety
def test_a_scheduled_backup_is_incomplete_until_the_loss_is_acknowledged_in_the_web_ui(ann, extended, monkeypatch):
    def outcome():
        return night(ann).after(FolderHistory(), 1.0).runs[-1].outcome

    # The schedule names its folder as `~/docs`, which the web UI must find too.
    monkeypatch.setenv("HOME", str(ann.folder))
    ann.backup("--daily", "03:00")
    extended["a"] = LARGE
    write(ann.docs, {"a": "edited"})
    assert [outcome(), outcome()] == ["incomplete", "incomplete"]
    banner = call_from_page(ann.home, remedies.get_banner)
    [[button]] = [one.buttons for one in banner.messages if "stored without" in one.text]
    assert banner.safety == "risk"
    asked = call_from_page(ann.home, remedies.follow_remedy, remedies.ChosenRemedy(button.remedy))
    call_from_page(ann.home, remedies.follow_remedy, remedies.ChosenRemedy(button.remedy, asked.to_confirm))
    assert outcome() == "stored"


def test_an_import_and_a_backup_of_a_single_file_fail_too(ann, extended):
    extended["a"] = LARGE
    assert "docs/a is stored without" in ann("backup", "docs", "--time", "2020-01-01", code=1).stderr
    assert "a is stored without" in ann("backup", "docs/a", code=1).stderr


def test_a_put_that_drops_an_attribute_stores_the_content_and_fails(ann, extended):
    extended["a"] = LARGE
    assert "docs/a is stored without" in ann("put", "-r", "docs", "--snapshot", code=1).stderr
    with Client(ann.home) as client:
        assert [one.key for one in client.put_folder("docs", "copy") if isinstance(one, FailedFile)] == ["copy/a"]
        with pytest.raises(CapsaError, match="single is stored without"):
            client.put("docs/a", "single")
        assert {client.read(path) for path in ("docs/a", "copy/a", "single")} == {Path("docs/a").read_bytes()}
        assert [one.partial for one in client.snapshots()] == [False]


def test_a_file_system_without_attributes_may_answer_with_any_error(ann, extended, monkeypatch):
    extended["a"] = errno.EIO
    monkeypatch.setattr(mounts, "name_file_systems", lambda: {"/": "fuse.rclone remote: /"})
    assert not ann.backup()["dropped_attributes"]


def test_an_attribute_or_a_file_that_vanishes_during_the_scan_is_no_loss(ann, extended, monkeypatch):
    def vanish(path, name):
        extended["a"] = {}

    extended.update(a={b"user.brief": b"x"}, b=errno.ENOENT)
    monkeypatch.setattr(attributes, "get_extended", vanish)
    assert not ann.backup()["dropped_attributes"]
