"""What each frontend does while the newest list of files from another computer of the owner cannot be read."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import warnings
from contextlib import closing

import fsspec
import pytest

import capsa
from capsa.api.home.connection import connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.api.web.endpoint import saved_address
from capsa.core.catalog.chains import new_chain
from capsa.core.control.members import PublishStatements, StatementsPublished
from capsa.core.ids import format_id
from capsa.errors import IncompleteError, IncompleteWarning
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import until_alive
from tests.frontends.dav.conftest import Drive
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.big


@pytest.fixture(scope="module")
def desktop(tmp_path_factory):
    """A desktop that keeps nothing for others. It has read the laptop's first put, and only heard of its second."""
    folder = tmp_path_factory.mktemp("gaps")
    home, laptop = folder / "desktop", folder / "laptop"
    phrase = capsa.create_home(home, name="Ann", copies=1).phrase
    (folder / "docs").mkdir()
    for name in ("thesis", "draft"):
        (folder / "docs" / name).write_text(name)
    options = ("--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0", "--capacity", "0")
    with NodeProcess.started(home, *options, "--dav", "127.0.0.1:0") as node:
        until_alive(home, 1)
        assert run(home, "put", "-r", str(folder / "docs")).code == 4
        assert run(home, "snapshot", "docs", "--name", "first").code in (0, 4)
        run_well(home, "rm", "docs/draft")
        run_well(home, "publish", "docs")
        capsa.recover(phrase, run_well(home, "card").last["card"], laptop, name="laptop")
        with capsa.Client(laptop) as client:
            client.write("early", b"early")
        with capsa.Client(laptop) as client:
            client.write("fetched", b"fetched")
            assert run_well(home, "find", "early").documents
            client.write("note", b"note")
        yield Site(home, str(node.http))


@pytest.mark.parametrize(
    ("words", "shown"),
    [
        ("ls", "early"),
        ("info docs/thesis", "docs/thesis"),
        ("history docs/thesis", "docs/thesis"),
        ("find thesis", "docs/thesis"),
        ("du", "docs"),
        ("snapshots", "docs"),
        ("diff today now", "docs/draft"),
        ("bin list", "docs/draft"),
        ("verify docs", "files"),
        ("share docs/thesis", "cap"),
        ("info note", ""),
        ("rm docs/thesis", "Nothing can be removed"),
        ("mv docs/thesis elsewhere", "Nothing can be moved"),
        ("forget first", "No snapshot can be forgotten"),
        ("publish docs --name again --yes", "Published folders cannot be changed"),
    ],
)
def test_a_command_does_what_it_can_names_the_computer_and_ends_with_6(desktop, words, shown):
    outcome = run(desktop.home, *words.split())
    assert outcome.code == 6, outcome
    assert shown in str(outcome.documents)
    assert outcome.last["error"]["kind"] == "incomplete"
    assert "from laptop" in outcome.last["error"]["message"]


def test_files_are_fetched(desktop, tmp_path):
    assert run(desktop.home, "get", "docs/thesis", "-o", str(tmp_path / "one")).code == 6
    assert run(desktop.home, "get", "-r", "docs", "-o", str(tmp_path / "all")).code == 6
    assert [path.read_text() for path in tmp_path.rglob("*") if path.is_file()] == ["thesis", "thesis"]


def test_a_mount_gives_known_files_but_no_shorter_listing_and_says_so_while_it_runs(desktop, tmp_path):
    words = [sys.executable, "-m", "capsa", "--home", desktop.home, "--json", "mount", tmp_path]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as mount:
        try:
            assert '"ready"' in mount.stdout.readline()
            for folder in ("now", "now/docs", "snapshots", "snapshots/latest"):
                with pytest.raises(OSError, match="Input/output error"):
                    list((tmp_path / folder).iterdir())
            with pytest.raises(OSError, match="Input/output error"):
                (tmp_path / "now/note").stat()
            assert (tmp_path / "now/early").stat().st_size == 5
            assert {one.name for one in (tmp_path / "snapshots/first/docs").iterdir()} == {"thesis", "draft"}
            assert (tmp_path / "now/docs/thesis").read_text() == "thesis"
        finally:
            mount.terminate()
        said = mount.communicate()[1]
    assert said.count("Files may be missing or out of date: the newest catalog from laptop") == 1
    assert mount.returncode == 6


def test_an_access_key_is_created_with_a_warning(desktop):
    outcome = run_well(desktop.home, "access", "add", "despite the gap", "--all-folders")
    assert "from laptop" in outcome.stderr


def test_webdav_gives_files_but_no_listing_and_no_404(desktop):
    drive = Drive(desktop.home, saved_address(desktop.home, "dav"), "--all-folders")
    assert drive.ask("PROPFIND", "/docs/", depth="1").status == drive.ask("GET", "/note").status == 503
    assert drive.ask("GET", "/docs/thesis").body == b"thesis"


def test_put_works_but_mirrors_nothing(desktop, tmp_path):
    for name in ("stays", "goes"):
        (tmp_path / name).write_text(name)
    put = ("put", "-r", "--snapshot", "--mirror", "--copies", "0", "--as", "mirrored", str(tmp_path))
    outcome = run(desktop.home, *put)
    assert outcome.code in (0, 4), outcome
    assert "from laptop" in outcome.stderr
    (tmp_path / "goes").unlink()
    assert run(desktop.home, *put).code == 6
    assert "mirrored/goes" in str(run(desktop.home, "ls", "mirrored").documents)


def test_the_id_under_which_a_copied_home_writes_can_be_revoked(tmp_path):
    async def add_chain():
        async with connect_home(tmp_path / "home", unlock=unlock_with(None)) as home:
            device, statements = new_chain(
                home.keys, home.home.network, home.home.node, bytes(32), int(home.clock.now())
            )
            await home.link.ask(PublishStatements(statements), StatementsPublished)
            return format_id(device)[:12]

    capsa.create_home(tmp_path / "home", name="Ann", copies=0)
    chain = asyncio.run(add_chain())
    assert [run_well(tmp_path / "home", "revoke", chain, "--yes").last["changed"] for _ in range(2)] == [True, False]


def test_status_and_doctor_name_the_computer(desktop):
    status = run_well(desktop.home, "status").last
    assert status["health"] != "ok"
    assert any("from laptop" in reason for reason in status["reasons"])
    assert "from laptop" in status["files"]["sentence"]
    doctor = run(desktop.home, "doctor")
    assert doctor.code
    assert "from laptop" in str(doctor.documents)


def test_a_program_gets_what_there_is_and_is_told(desktop):
    with capsa.Client(desktop.home) as client:
        with pytest.warns(IncompleteWarning, match="from laptop"):
            assert client.read("docs/thesis") == b"thesis"
        listed = []
        with pytest.raises(IncompleteError, match="from laptop"):
            listed.extend(file.key for file in client.ls("docs/"))
        assert listed == ["docs/thesis"]
        with pytest.raises(IncompleteError):
            client.read("note")
        with pytest.raises(IncompleteError):
            client.write("note", b"mine", expected=lambda held: held is None)
        with pytest.raises(IncompleteError, match="Nothing can be moved"):
            client.move("docs/thesis", "elsewhere")
        client.write("by a program", b"stored")
    told = []
    with capsa.Client(desktop.home, on_incomplete=told.append) as client:
        assert [file.key for file in client.ls("docs/")] == ["docs/thesis"]
    assert [len(error.devices) for error in told] == [1]


def test_http_answers_with_a_header(desktop):
    answer = desktop.file("GET", "docs/thesis")
    assert (answer.status, answer.body) == (200, b"thesis")
    assert answer.headers["capsa-incomplete"]
    for path in ("/files", "/trash", "/snapshots"):
        answer = desktop.call("GET", path)
        assert (answer.status, bool(answer.headers["capsa-incomplete"])) == (200, True), path
    assert desktop.file("PUT", "by http", b"stored").status == 201
    refused = (
        desktop.file("GET", "note"),
        desktop.file("PUT", "note", b"mine", if_none_match="*"),
        desktop.file("DELETE", "docs/thesis"),
    )
    assert [(answer.status, answer.json["kind"]) for answer in refused] == [(503, "incomplete")] * 3


def test_fsspec_reads_and_writes_with_a_warning(desktop):
    files = fsspec.filesystem("capsa", home=desktop.home, skip_instance_cache=True)
    with closing(files):
        with pytest.warns(IncompleteWarning, match="from laptop"):
            assert files.cat("docs/thesis") == b"thesis"
        with pytest.warns(IncompleteWarning):
            assert files.ls("docs", detail=False) == ["docs/thesis"]
        with warnings.catch_warnings(action="ignore", category=IncompleteWarning):
            files.pipe("by fsspec", b"stored")
            for unknown in (files.exists, files.cat, lambda path: files.pipe_file(path, b"mine", mode="create")):
                with pytest.raises(IncompleteError):
                    unknown("note")
