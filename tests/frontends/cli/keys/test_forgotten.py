"""The recovery words set a new passphrase in place, and the node can still unlock the keys afterwards."""

from __future__ import annotations

import errno

import pytest

import capsa
from capsa.api.home.recovery_phrase import phrase_of
from capsa.api.keystore import unattended
from capsa.core.keystore.key_file import OpenKeystore
from tests.api.household import fill
from tests.frontends.cli.inprocess import run
from tests.frontends.cli.lockers import make_locked
from tests.frontends.cli.networks import start
from tests.frontends.cli.terminals import AtTerminal

pytestmark = pytest.mark.full
OLD, NEW = "the old one", "zwölf neue"
DAMAGES = {
    "missing": lambda file: file.unlink(),
    "empty": lambda file: file.write_bytes(b""),
    "unknown kind": lambda file: file.write_bytes(file.read_bytes().replace(b"argon", b"argoo")),
    "another owner's": lambda file: file.write_bytes(OpenKeystore(bytes(32)).encode()),
}


class Ann:
    """An owner whose keys have the passphrase `OLD`."""

    def __init__(self, folder):
        self.folder, self.home = folder, make_locked(folder / "ann", OLD)
        self.words = phrase_of(self.home.keystore().reveal(self.home.owner, OLD))

    def __call__(self, *words, passphrase=""):
        return run(self.home.root, *map(str, words), environment={"CAPSA_PASSPHRASE": passphrase})

    def write(self, name, text):
        (file := self.folder / name).write_text(text, "utf-8")
        file.chmod(0o600)
        return file

    def reset(self, words=None):
        given = "--phrase-file", self.write("words", words or self.words)
        return self("passphrase", "--forgotten", *given, "--new-passphrase-file", self.write("new", NEW))

    def accepted(self):
        return [one for one in (OLD, NEW) if self("ls", passphrase=one).code == 0]


@pytest.fixture
def ann(tmp_path, monkeypatch):
    monkeypatch.setenv("DBUS_SESSION_BUS_ADDRESS", f"unix:path={tmp_path}/no-bus")
    return Ann(tmp_path)


@pytest.fixture
def disk(ann, tmp_path):
    (disk := tmp_path / "disk").mkdir()
    assert ann("backup", fill(tmp_path / "docs", "a"), "--to", disk, passphrase=OLD).code in (0, 4)
    return disk


def test_a_refusal_leads_to_a_new_passphrase_while_the_node_runs(ann):
    command = ann("ls", passphrase=NEW).last["error"]["hint"].split()[-2:]
    with start(ann.home.root), AtTerminal(ann.home.root, *command) as terminal:
        for question, answer in (("recovery words: ", ann.words), ("New passphrase: ", NEW), ("again: ", NEW)):
            terminal.expect(question)
            terminal.type(answer)
        assert terminal.end() == 0
        assert ann.words not in terminal.shown and NEW not in terminal.shown
        assert ann.accepted() == [NEW]


@pytest.mark.parametrize("form", ["text", "html"])
def test_a_kit_works_again_after_a_reset(ann, form):
    assert ann("kit", "-o", kit := ann.folder / "kit", "--format", form, passphrase=OLD).code == 0
    assert ann.reset().code == 0
    assert ann("passphrase", "--kit", kit, "--remove").last == {"passphrase": False}
    assert ann("ls").code == 0


@pytest.mark.parametrize("damage", DAMAGES)
def test_only_the_owners_words_repair_the_keystore(ann, damage):
    DAMAGES[damage](ann.home.keystore_file)
    assert ann.reset(phrase_of(bytes(32))).code == 2
    assert ann.accepted() == []
    assert ann.reset().code == 0
    assert ann.accepted() == [NEW]


@pytest.mark.safety
def test_a_passphrase_reset_with_wrong_recovery_words_leaves_the_keystore_unchanged(ann):
    before = ann.home.keystore_file.read_bytes()
    assert "another owner" in ann.reset(phrase_of(bytes(32))).stderr
    assert ann.reset(ann.words.partition(" ")[2]).code == 2
    assert ann("passphrase", "--forgotten", "--remove").code == 2
    assert ann.home.keystore_file.read_bytes() == before


@pytest.mark.parametrize("is_disk_full", [False, True])
def test_a_saved_passphrase_follows_or_is_reported(ann, monkeypatch, is_disk_full):
    def refuse(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    saved = ann.write(f"ann/{unattended.SAVED_FILE}", OLD)
    assert ann("unlock", "--unattended", "--passphrase-file", saved).code == 0
    if is_disk_full:
        monkeypatch.setattr(unattended, "write_file", refuse)
    assert ("backups will fail" in ann.reset().stderr) is is_disk_full
    assert saved.read_text("utf-8") == (OLD if is_disk_full else NEW)
    assert ann.accepted() == [NEW]


def test_the_owners_file_is_reported_and_counts_again_once_it_is_corrected(ann):
    schedule = "backup", fill(ann.folder / "docs", "a"), "--daily", "03:00"
    assert ann("unlock", "--unattended", "--passphrase-file", own := ann.write("own", OLD)).code == 0
    assert f"write the new passphrase into {own}" in ann.reset().stderr
    assert ann(*schedule, passphrase=NEW).code == 9
    ann.write("own", NEW)
    assert ann(*schedule, passphrase=NEW).code == 0


def test_a_node_with_the_old_passphrase_in_its_environment_is_reported(ann, monkeypatch):
    monkeypatch.setenv("CAPSA_PASSPHRASE", OLD)
    unattended.record_passphrase_source(ann.home.root)
    assert "Change it in CAPSA_PASSPHRASE" in ann.reset().stderr


def test_recover_in_place_sets_a_given_passphrase_and_never_removes_one(ann, disk):
    recover, before = ("recover", "--from", disk, "--phrase-file", ann.write("words", ann.words)), ann.home.keystore()
    assert "passphrase --forgotten" in ann(*recover, "--no-passphrase").stderr
    assert "new passphrase" not in ann(*recover, passphrase=OLD).stderr
    assert ann.home.keystore() == before
    assert "The new passphrase is set" in ann(*recover, passphrase=NEW).stderr
    assert ann.accepted() == [NEW]
    ann.home.keystore_file.unlink()
    assert ann(*recover, passphrase=OLD).code == 0
    assert ann.accepted() == [OLD]
    recovered = capsa.recover(ann.words, home=ann.home.root, source=disk, passphrase=NEW)
    assert ann.accepted() == [NEW] and "replaces the old one" in recovered.warnings[-1]
    ann.home.keystore_file.unlink()
    assert "no passphrase" in capsa.recover(ann.words, home=ann.home.root, source=disk).warnings[-1]


def test_recover_in_place_offers_a_new_passphrase_at_a_terminal(ann, disk):
    with AtTerminal(ann.home.root, "recover", "--from", str(disk)) as terminal:
        for question, answer in (("words: ", ann.words), ("[y/N] ", "y"), ("New passphrase: ", NEW), ("again: ", NEW)):
            terminal.expect(question)
            terminal.type(answer)
        assert terminal.end() == 0
    assert ann.accepted() == [NEW]
