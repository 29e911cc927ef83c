"""At a terminal, `recover` goes on to restore the lost computer's folders, and to resume their schedules."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from capsa.api.home.folder import SAVED_FILE
from capsa.api.home.settings import read_settings
from capsa.frontends.cli.exits import Exit
from capsa.frontends.service.homes import installed_service
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.service_managers import managers
from tests.frontends.cli.commands.target_owner import ann
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start, until_alive
from tests.frontends.cli.terminals import AtTerminal
from tests.homes import stop_all

__all__ = ["ann", "managers"]
pytestmark = pytest.mark.full

LETTER, FILM = {"letter": "Dear Ben"}, {"film": "pictures"}
SECRET = "correct horse"
WHICH = "Type its number, or press Enter for none: "
RESTORE_BY_DEFAULT = "No file is overwritten. [Y/n] "
RESTORE_ON_REQUEST = "No file is overwritten. [y/N] "
SERVICE = "Install the service? [y/N] "
CTRL_C = b"\x03"


class NewComputer:
    """Ann's new computer, on which she has another user name."""

    def __init__(self, ann):
        self.user = ann.folder / "users" / "new"
        self.user.mkdir(parents=True)
        self.home = ann.folder / "new"
        self.words = ("--phrase-file", ann.folder / "words", "--no-passphrase")
        self.from_disk = ("recover", "--from", ann.usb, *self.words)

    def talk(self, words, *answers, **options):
        """Run a command at a terminal, and answer its questions in order; return its exit status and its output.

        A further question would keep the command from ending, which fails the test.
        """
        with AtTerminal(self.home, *map(str, words), environment={"HOME": str(self.user)}, **options) as terminal:
            for question, answer in answers:
                terminal.expect(question)
                if isinstance(answer, bytes):
                    terminal.press(answer)
                else:
                    terminal.type(answer)
            return terminal.end(), terminal.shown

    def states(self):
        listed = run(self.home, "resume", environment={"CAPSA_PASSPHRASE": SECRET}).last["folders"]
        return {one["key"]: one["state"] for one in listed}

    def has_all_files(self):
        return (read(self.user / "Documents"), read(self.user / "Videos")) == (LETTER, FILM)

    def has_no_folder(self):
        return not (self.user / "Documents").exists() and not (self.user / "Videos").exists()


@pytest.fixture
def old(ann, managers, monkeypatch):
    """The home directory of the old computer. Documents has a schedule, and Videos has none."""
    user = ann.folder / "users" / "old"
    write(user / "Documents", LETTER)
    write(user / "Videos", FILM)
    monkeypatch.setenv("DBUS_SESSION_BUS_ADDRESS", f"unix:path={ann.folder}/no-bus")
    with monkeypatch.context() as patch:
        patch.setenv("HOME", str(user))
        ann("backup", user / "Documents", "--to", ann.usb, "--daily", "03:00")
        ann("backup", user / "Videos")
    return user


@pytest.fixture
def new(ann, old):
    return NewComputer(ann)


@pytest.fixture
def nodes():
    """The running nodes of a test, which are stopped at its end."""
    running = []
    yield running
    stop_all(running)


def befriend(ann, nodes):
    """Start the nodes of Ann and her new friend Ben, wait for his copies, and return his contact card."""
    ben = ann.folder / "ben"
    nodes.append(start(ann.home))
    run_well(ben, "join", "--name", "Ben", stdin=ann("invite").last["invite"].encode())
    nodes.append(start(ben))
    until_alive(ann.home, 2)
    ann("copies", "1")
    ann("wait")
    ann("target", "sync")
    return run_well(ben, "card").last["card"]


def test_one_command_restores_from_a_disk_and_asks_for_each_secret_once(ann, new, monkeypatch):
    before = ann("snapshots").documents
    code, shown = new.talk(
        ("recover", "--from", ann.usb),
        ("recovery words: ", (ann.folder / "words").read_text()),
        ("New passphrase: ", SECRET),
        ("again: ", SECRET),
        (WHICH, "1"),
        (RESTORE_BY_DEFAULT, ""),
        ("in that file? [y/N] ", "y"),
        (SERVICE, "y"),
    )
    assert (code, new.has_all_files(), new.states()) == (0, True, {"Documents": "here"})
    assert (new.home / SAVED_FILE).read_text().strip() == SECRET
    assert "runs as a service" in shown and "capsa resume" not in shown
    monkeypatch.setenv("HOME", str(new.user))
    assert installed_service(new.home).state().running
    # The schedule must not have run before the restore, when the folder was still empty.
    after = run(new.home, "snapshots", environment={"CAPSA_PASSPHRASE": SECRET}).documents
    assert {one["id"] for one in before} <= {one["id"] for one in after}
    assert all(one["files"] == 1 for one in after)


def test_one_command_restores_from_a_friend(ann, new, nodes):
    card = befriend(ann, nodes)
    nodes[0].kill()
    shutil.rmtree(ann.usb)
    words = ("recover", card, *new.words, "--replaces", "Ann")
    code, shown = new.talk(words, (RESTORE_BY_DEFAULT, ""), (SERVICE, "n"))
    assert (code, new.has_all_files(), new.states()) == (0, True, {"Documents": "here"})
    assert "will not run until the node is started" in shown


def test_the_folders_are_restored_from_a_disk_although_no_friend_answers(ann, new, nodes):
    befriend(ann, nodes)
    stop_all(nodes)
    code, shown = new.talk((*new.from_disk, "--replaces", "Ann"), ("nothing was replaced", b""), ("[y/N] ", "y"))
    assert (code, new.has_all_files()) == (Exit.UNREACHABLE, True)
    assert "capsa recover --replaces Ann" in shown.replace(f" --home {new.home}", "")
    assert not read_settings(new.home).keep


def test_a_second_computer_is_offered_nothing_while_the_first_answers(ann, new, nodes):
    nodes.append(start(ann.home))
    code, _ = new.talk(("recover", ann("card").last["card"], *new.words))
    assert (code, new.has_no_folder(), set(new.states().values())) == (0, True, {"elsewhere"})


def test_enter_alone_neither_replaces_a_computer_nor_restores_its_folders(new):
    code, shown = new.talk(new.from_disk, (WHICH, ""), (RESTORE_ON_REQUEST, ""))
    assert (code, new.has_no_folder(), set(new.states().values())) == (0, True, {"elsewhere"})
    assert "Next, restore your folders" in shown


def test_a_restore_takes_over_no_schedule_until_the_computer_is_replaced(new):
    assert new.talk(new.from_disk, (WHICH, ""), (RESTORE_ON_REQUEST, "y"))[0] == 0
    assert new.has_all_files() and not read_settings(new.home).keep
    assert new.talk(new.from_disk, (WHICH, ""))[0] == 0

    write(new.user / "Documents", edited := {"letter": "Dear Cleo"})
    answers = ("take over its backups? [y/N] ", "y"), ("Back up from these locations? [Y/n] ", ""), (SERVICE, "n")
    assert new.talk(("recover", "--replaces", "Ann"), *answers)[0] == 0
    assert (new.states(), read(new.user / "Documents")) == ({"Documents": "here"}, edited)


@pytest.mark.parametrize("answer", ["n", b"\x04"], ids=["no", "end of input"])
def test_declining_leaves_the_backups_paused_and_is_no_failure(new, answer):
    code, shown = new.talk(new.from_disk, (WHICH, "1"), (RESTORE_BY_DEFAULT, answer))
    assert (code, new.has_no_folder(), set(new.states().values())) == (0, True, {"paused"})
    assert "resume --restore" in shown


def test_an_interrupted_dialogue_names_the_command_that_continues_it(new):
    code, shown = new.talk(new.from_disk, (WHICH, "1"), (RESTORE_BY_DEFAULT, ""), (SERVICE, CTRL_C))
    assert (code, set(new.states().values())) == (Exit.INTERRUPTED, {"paused"})
    assert "resume --restore" in shown.partition("Interrupted.")[2]
    assert new.talk(("resume", "--restore"), (RESTORE_BY_DEFAULT, ""), (SERVICE, "n"))[0] == 0
    assert new.has_all_files() and new.states() == {"Documents": "here"}


def test_repeating_an_interrupted_recovery_continues_it(new):
    assert new.talk(new.from_disk, (WHICH, "1"), (RESTORE_BY_DEFAULT, CTRL_C))[0] == Exit.INTERRUPTED
    assert new.talk(new.from_disk, (RESTORE_BY_DEFAULT, ""), (SERVICE, "n"))[0] == 0
    assert new.has_all_files() and new.states() == {"Documents": "here"}


def test_a_file_of_the_new_computer_is_kept_and_the_other_folder_is_restored(new):
    write(new.user / "Videos", own := {"film": "made here"})
    code, _ = new.talk(new.from_disk, (WHICH, "1"), (RESTORE_BY_DEFAULT, ""), (SERVICE, "n"))
    assert (code, read(new.user / "Videos"), read(new.user / "Documents")) == (Exit.FAILED, own, LETTER)


def test_enter_does_not_restore_a_backup_that_ransomware_may_have_damaged(ann, old, new, monkeypatch):
    monkeypatch.setenv("HOME", str(old))
    for content in ("intact", "encrypted"):
        write(old / "Documents", {f"letter{number}": content for number in range(25)})
        ann("backup", old / "Documents")
    code, _ = new.talk(new.from_disk, (WHICH, "1"), ("ransomware", b""), (RESTORE_ON_REQUEST, ""))
    assert (code, new.has_no_folder()) == (0, True)


@pytest.mark.parametrize(
    ("options", "is_piped"),
    [
        (("--replaces", "Ann", "--yes"), False),
        (("--replaces", "Ann", "--json"), False),
        (("--replaces", "Ann", "--quiet"), False),
        (("--replaces", ""), False),
        (("--replaces", "Ann"), True),
    ],
)
def test_a_script_is_asked_nothing_and_gets_no_restore(new, options, is_piped):
    code, _ = new.talk((*new.from_disk, *options), stdin=subprocess.DEVNULL if is_piped else None)
    assert (code, new.has_no_folder()) == (0, True)
    assert not read_settings(new.home).keep
