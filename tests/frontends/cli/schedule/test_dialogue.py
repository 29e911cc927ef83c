"""Creating a schedule: the questions about the keys, the snapshots and the service, and what scripts see instead."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from capsa import Client
from capsa.api.backup.jobs.editing import read_schedules
from capsa.api.home.connection import connect_home
from capsa.api.keystore import keychain
from capsa.api.keystore.unattended import SAVED_FILE, open_unattended, record_passphrase_source
from capsa.core.snapshots.rules import KeepRules
from capsa.frontends.cli import main
from capsa.frontends.cli.keys import unattended
from capsa.frontends.cli.schedule import dialogue
from capsa.frontends.service.homes import installed_service
from tests.api.household import fill
from tests.frontends.cli.commands.service_managers import managers
from tests.frontends.cli.inprocess import run
from tests.frontends.cli.lockers import make_locked
from tests.frontends.cli.terminals import AtTerminal

__all__ = ["managers"]
pytestmark = pytest.mark.full
SECRET = "correct horse"
KEYCHAIN, FILE, FORGET, SERVICE = "in the keychain?", "in that file?", "by these rules?", "Install the service?"


class Ann:
    """An owner with a passphrase and a folder, whose node does not run."""

    def __init__(self, folder, monkeypatch, capsys):
        self.home, self.docs = make_locked(folder / "user" / "ann", SECRET), fill(folder / "docs", "a")
        self.root, self.schedule = self.home.root, ("backup", str(self.docs), "--daily", "03:00")
        self._monkeypatch, self._capsys = monkeypatch, capsys

    def script(self, *words):
        return run(self.root, *map(str, words), environment={"CAPSA_PASSPHRASE": SECRET})

    def answer(self, answers, *words):
        """Run a command that must ask exactly these questions, in order; return its exit status and its output."""
        left = list(answers.items())

        async def ask(prompt, *_, **__):
            question, answer = left.pop(0)
            assert question in prompt
            return answer

        self._capsys.readouterr()
        with self._monkeypatch.context() as patch:
            patch.setattr(unattended, "ask_whether", ask)
            for name in ("can_prompt", "is_interactive"):
                patch.setattr(dialogue, name, lambda *_: True)
            patch.setenv("CAPSA_PASSPHRASE", SECRET)
            code = main(["--home", str(self.root), *(words or self.schedule)])
        assert not left
        return code, "".join(self._capsys.readouterr())

    def can_node_unlock(self):
        async def unlock():
            async with connect_home(self.root) as connection:
                return await open_unattended(connection)

        return asyncio.run(unlock()).owner == self.home.owner

    def snapshots(self):
        return {one["id"] for one in self.script("snapshots").documents}


@pytest.fixture
def ann(tmp_path, monkeypatch, capsys, managers):
    monkeypatch.setenv("DBUS_SESSION_BUS_ADDRESS", f"unix:path={tmp_path}/no-bus")
    return Ann(tmp_path, monkeypatch, capsys)


@pytest.fixture
def _keychain(monkeypatch):
    kept = {}
    fake = SimpleNamespace(
        get_password=lambda _, name: kept.get(name), set_password=lambda _, name, secret: kept.update({name: secret})
    )
    monkeypatch.setattr(keychain, "open_keychain", lambda: fake)
    monkeypatch.setattr(keychain, "is_keychain_unlocked", lambda: True)


def test_one_dialogue_ends_in_a_running_service_that_can_unlock_the_keys(ann):
    with AtTerminal(ann.root, *ann.schedule) as terminal:
        for question, answer in (("Passphrase of", SECRET), (FILE, "y"), (SERVICE, "y")):
            terminal.expect(question)
            terminal.type(answer)
        assert terminal.end() == 0
    assert "runs as a service" in terminal.shown and "will not run" not in terminal.shown
    assert installed_service(ann.root).state().running and read_schedules(ann.root) and ann.can_node_unlock()
    assert (ann.root / SAVED_FILE).stat().st_mode & 0o77 == 0


def test_the_saved_passphrase_is_never_backed_up(ann):
    ann.answer({FILE: True, SERVICE: False})
    for source in (fill(ann.root.parent, "beside"), ann.root, ann.root / SAVED_FILE):
        ann.script("backup", source)
    stored = str(ann.script("find", "*").documents)
    assert "beside" in stored and SAVED_FILE not in stored


def test_nothing_happens_without_consent(ann):
    assert ann.answer({FILE: False})[0] == ann.script(*ann.schedule).code == 9
    assert not read_schedules(ann.root) and not (ann.root / SAVED_FILE).exists()
    code, said = ann.answer({FILE: True, SERVICE: False})
    assert code == 0 and not installed_service(ann.root)
    assert "service install" in said and "The node backs" not in said


@pytest.mark.usefixtures("_keychain")
@pytest.mark.parametrize("stays_locked", [False, True])
def test_the_keychain_comes_first_if_it_works(ann, monkeypatch, stays_locked):
    monkeypatch.setattr(keychain, "is_keychain_unlocked", lambda: not stays_locked)
    assert ann.answer({KEYCHAIN: True, **({FILE: True} if stays_locked else {}), SERVICE: True})[0] == 0
    assert ann.can_node_unlock() and (ann.root / SAVED_FILE).exists() is stays_locked


@pytest.mark.usefixtures("_keychain")
def test_the_keychain_needs_no_node_and_outlasts_a_new_passphrase(ann):
    assert ann.script("unlock", "--keychain").last == {"unlocked": False, "until": None}
    assert ann.script(*ann.schedule).code == 0
    changed = ann.script("passphrase", "--new-passphrase-file", ann.docs / "a")
    assert changed.code == 0 and "Scheduled" not in changed.stderr and ann.can_node_unlock()


@pytest.mark.parametrize("agrees", [False, True])
def test_a_service_does_not_count_on_the_environment_of_an_earlier_node(ann, monkeypatch, agrees):
    monkeypatch.setenv("CAPSA_PASSPHRASE", SECRET)
    record_passphrase_source(ann.root)
    assert ann.answer({SERVICE: True, FILE: agrees})[0] == 0
    assert bool(installed_service(ann.root)) is agrees


def test_without_a_service_manager_the_user_learns_what_to_run(ann, managers):
    (managers.folder / "systemctl").write_text("#!/bin/sh\nexit 1\n")
    code, said = ann.answer({FILE: True})
    assert code == 0 and "no service manager" in said and "service install" not in said


def test_a_service_that_does_not_start_is_no_success(ann, managers):
    (managers.folder / "on-start").write_text("exit 1")
    code, said = ann.answer({FILE: True, SERVICE: True})
    assert code == 1 and "The schedule is saved, but the service is not running" in said


def test_the_service_is_installed_although_the_first_backup_fails(ann):
    assert ann.answer({FILE: True, SERVICE: True}, *ann.schedule, "--before", "exit 1")[0] == 1
    assert read_schedules(ann.root) and installed_service(ann.root)


@pytest.mark.parametrize("agrees", [False, True, None], ids=["no", "yes", "script"])
def test_no_snapshot_is_forgotten_unannounced(ann, agrees):
    ann.script("passphrase", "--remove")
    for name in "bcd":
        ann.script("backup", fill(ann.docs, name))
    before, command = ann.snapshots(), (*ann.schedule, "--keep-last", "2")
    if agrees is None:
        ran = ann.script(*command)
        said, [warning] = ran.stderr, ran.documents[0]["backup"]["warnings"]
        assert said.count(warning) == 1
        assert {one for one in before if one[:8] in said} == before - ann.snapshots()
        assert not installed_service(ann.root)
    else:
        assert ann.answer({FORGET: agrees, SERVICE: False}, *command)[0] == 0
    if agrees is False:
        assert ann.script("backup").code == 0, "the answer holds for later backups, too"
    assert len(before - ann.snapshots()) == (0 if agrees is False else 2)


@pytest.mark.parametrize("agrees", [False, True], ids=["no", "yes"])
def test_at_a_terminal_default_rules_forget_earlier_snapshots_only_after_a_yes(ann, agrees):
    ann.script("passphrase", "--remove")
    for name in "bc":
        ann.script("backup", fill(ann.docs, name))
    before = ann.snapshots()
    assert ann.answer({FORGET: agrees, SERVICE: False})[0] == 0
    assert len(before - ann.snapshots()) == agrees


def test_frequent_schedules_keep_hourly_snapshots_unless_the_rules_were_chosen(ann):
    def hourly(*options):
        assert ann.script("backup", ann.docs, *options).code == 0
        return read_schedules(ann.root)[0].forget.hourly

    ann.script("passphrase", "--remove")
    assert hourly("--daily", "03:00") == 0
    assert hourly("--every", "1h") == 24
    assert hourly("--every", "1h", "--keep-last", "9") == hourly("--every", "2h") == 0


def test_a_python_program_learns_which_snapshots_its_schedule_forgets(ann):
    ann.script("passphrase", "--remove")
    for name in "bcd":
        ann.script("backup", fill(ann.docs, name))
    before = ann.snapshots()
    with Client(ann.root) as client:
        predicted = client.backup(ann.docs, daily="03:00", keep=KeepRules(daily=30), dry_run=True).would_forget
        [warning] = client.backup(ann.docs, daily="03:00", keep=KeepRules(daily=30)).warnings
    forgotten = {one[:8] for one in before - ann.snapshots()}
    assert forgotten and forgotten == set(predicted) == {one[:8] for one in before if one[:8] in warning}


def test_the_passphrase_is_not_left_on_a_disk_that_cannot_keep_it_private(ann, monkeypatch):
    monkeypatch.setattr("capsa.api.keystore.unattended.is_readable_by_others", lambda path: True)
    assert ann.answer({FILE: True})[0] == 7
    assert not (ann.root / SAVED_FILE).exists()


def test_the_saved_passphrase_follows_a_change_under_another_path_of_the_data_directory(ann, tmp_path):
    ann.answer({FILE: True, SERVICE: False})
    (link := tmp_path / "link").symlink_to(ann.root)
    ann.root = link
    assert ann.script("passphrase", "--new-passphrase-file", ann.docs / "a").code == 0
    assert ann.can_node_unlock()


def test_a_person_who_declines_learns_that_no_backup_was_made(ann):
    _, said = ann.answer({FILE: False})
    assert "No backup was made. Repeat the command and answer y" in said and "--keychain" not in said
    assert not ann.snapshots()
    assert "--passphrase-file" in ann.script(*ann.schedule).stderr
