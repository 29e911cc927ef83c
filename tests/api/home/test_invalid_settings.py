"""While `capsa.toml` is invalid, nothing is stored, removed or collected, but files can be restored."""

from __future__ import annotations

import asyncio
import time

import fsspec
import pytest

import capsa
from capsa.api.home.connection import connect_home
from capsa.api.home.running_node import link_to_node
from capsa.api.home.settings import HomeSettings, read_settings, settings_or_defaults
from capsa.api.members.revoke import revoke
from capsa.api.open_home import connection_of
from capsa.api.runtime import SystemClock
from capsa.api.schedule.run import run_scheduled_backup
from capsa.api.snapshots.listing import find_snapshots
from capsa.core.backup.history import FolderHistory
from capsa.core.control.commands import EmptyBin
from capsa.core.schedule import RunOrder
from capsa.errors import UsageError
from tests.api.household import fill, household, put
from tests.frontends.cli.inprocess import run, run_well

TYPO = 'limit_uplaod = "2MB"\n'
FAULTS = {
    "unknown name": lambda path: path.write_text(TYPO),
    "syntax error": lambda path: path.write_text("bin_days = = 365\n"),
    "bad value": lambda path: path.write_text('bin_days = "a year"\n'),
    "unreadable": lambda path: path.mkdir(),
    "broken link": lambda path: path.symlink_to(path.with_name("unmounted")),
}


@pytest.fixture
def home(tmp_path):
    """A data directory without a running node, with the file `kept`, and the file `removed` in its bin."""
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    with capsa.Client(home) as client:
        client.write("kept", b"kept")
        client.write("removed", bytes(range(256)) * 400)
    run_well(home, "rm", "removed")
    (home / "capsa.toml").unlink(missing_ok=True)
    return home


def stored_paths(home):
    return [one["key"] for one in run_well(home, "ls").documents]


@pytest.mark.safety
@pytest.mark.parametrize("fault", FAULTS)
def test_with_invalid_settings_no_command_stores_or_removes(home, fault):
    FAULTS[fault](home / "capsa.toml")
    for words in (("put", "-", "--as", "new"), ("rm", "kept"), ("bin", "empty", "--yes")):
        refused = run(home, *words, stdin=b"new")
        assert refused.code == 2 and "capsa.toml" in refused.last["error"]["message"], words
    assert stored_paths(home) == ["kept"]


@pytest.mark.safety
def test_restoring_with_invalid_settings_collects_no_garbage(home, monkeypatch):
    others = ("one", "two", "three")
    (home / "capsa.toml").write_text("bin_days = 365\n")
    for name in others:
        run_well(home, "put", "-", "--as", name, stdin=name.encode())
        run_well(home, "rm", name)
    (home / "capsa.toml").write_text('bin_days = "365 days"\n')
    for day, name in zip((88, 89, 90), others, strict=True):
        monkeypatch.setattr(SystemClock, "now", lambda _, day=day: time.time() + day * 86400)
        run_well(home, "bin", "restore", name)
    run_well(home, "bin", "restore", "removed")
    with capsa.Client(home) as client:
        assert client.read("removed") == bytes(range(256)) * 400


@pytest.mark.safety
def test_with_invalid_settings_a_backup_is_restored_and_its_target_stays_untouched(home, tmp_path):
    def on_target():
        return {path: path.read_bytes() for path in usb.rglob("*") if path.is_file()}

    docs, usb = fill(tmp_path / "docs", "a"), tmp_path / "usb"
    usb.mkdir()
    run_well(home, "backup", str(docs), "--to", str(usb))
    run_well(home, "access", "add", "app", "--all-folders", "--shared")
    (docs / "a").write_text("spoilt")
    (home / "capsa.toml").write_text(TYPO)
    before = on_target()
    run_well(home, "restore", "docs", "--in-place", "--overwrite", "--yes")
    run_well(home, "access", "remove", "app")
    run_well(home, "lock")
    for words in (("target", "sync"), ("bin", "empty", "--target", "usb", "--yes"), ("verify",), ("leave", "--yes")):
        assert run(home, *words).code == 2, words
    assert (docs / "a").read_text() == "a"
    assert not run_well(home, "access", "list").documents
    assert on_target() == before


@pytest.mark.safety
def test_with_invalid_settings_python_and_fsspec_only_read(home):
    (home / "capsa.toml").write_text(TYPO)
    with capsa.Client(home) as client:
        client.restore("removed")
        with pytest.raises(UsageError, match="limit_uplaod"):
            client.write("kept", b"other")
        (home / "capsa.toml").write_text("")
        with pytest.raises(UsageError, match="was invalid"):
            client.write("kept", b"other")
    (home / "capsa.toml").write_text(TYPO)
    files = fsspec.filesystem("capsa", home=str(home), skip_instance_cache=True)
    try:
        with pytest.raises(UsageError, match="limit_uplaod"):
            files.pipe_file("kept", b"other")
        assert files.cat_file("kept") == b"kept"
    finally:
        files.close()


@pytest.mark.safety
def test_a_node_that_started_with_invalid_settings_empties_its_bin_for_nobody(home):
    async def empty_over_another_connection():
        async with connect_home(home) as connection:
            link = link_to_node(connection.home)
            try:
                await link.ask(EmptyBin())
            finally:
                link.close()

    (home / "capsa.toml").write_text(TYPO)
    with pytest.raises(UsageError, match="limit_uplaod"):
        asyncio.run(empty_over_another_connection())


@pytest.mark.safety
async def test_beside_a_running_node_invalid_settings_stop_a_put_but_no_revocation(tmp_path):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        (ann.home.root / "capsa.toml").write_text(TYPO)
        with pytest.raises(UsageError, match="limit_uplaod"):
            await put(ann, fill(tmp_path / "docs", "a"))
        assert (await revoke(ann, "bob")).changed


@pytest.mark.safety
def test_a_scheduled_backup_runs_but_forgets_nothing_while_the_settings_are_invalid(home, tmp_path):
    async def back_up(name):
        fill(docs, name)
        async with capsa.AsyncClient(home) as client:
            connection = await connection_of(client, keys=True)
            # Like the process of a scheduled run, this connection has a node with valid settings.
            connection.link.changes.check_settings()
            (home / "capsa.toml").write_text(table + "[forget]\nkeep_lats = 100\n")
            await run_scheduled_backup(
                connection, RunOrder(str(home), job, FolderHistory(kept=1.0), 0.0, snapshot=True)
            )
            (home / "capsa.toml").write_text(table)
            return len(await find_snapshots(connection))

    docs = fill(tmp_path / "docs", "a")
    (home / "capsa.toml").write_text(table := f"[[keep]]\nfolder = '{docs}'\nforget = {{ keep_last = 1 }}\n")
    [job] = read_settings(home).keep
    assert [asyncio.run(back_up(name)) for name in "bc"] == [1, 2]


BUCKET = 'store = "s3://pool/a"\n'


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"bin_days = 365\n{TYPO}", HomeSettings(bin_days=365)),
        ("lan = True\nbin_days = 365\nlisten = [", HomeSettings(bin_days=365)),
        (
            f'{BUCKET}store_endpoint = "https://s3.invalid"\n{TYPO}',
            HomeSettings(store="s3://pool/a", store_endpoint="https://s3.invalid"),
        ),
        (f'{BUCKET}store_endpiont = "https://s3.invalid"', HomeSettings()),
        (f"{BUCKET}store_endpoint = s3.invalid", HomeSettings()),
    ],
)
def test_reads_use_the_valid_settings_of_an_invalid_file_but_never_another_service(tmp_path, text, expected):
    (tmp_path / "capsa.toml").write_text(text)
    assert settings_or_defaults(tmp_path) == expected
