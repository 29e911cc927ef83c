"""After the loss of a laptop with one disk, the printed next step restores all folders."""

from __future__ import annotations

import shutil

import pytest

from capsa.api.home.settings import read_settings
from capsa.frontends.cli import main
from capsa.frontends.cli.commands import recover, resume, target
from capsa.frontends.http.routes.recovery import get_backups
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.removable_disks import ann
from tests.frontends.cli.commands.target_owner import files_of, objects_of
from tests.frontends.cli.terminals import AtTerminal
from tests.frontends.http.handlers import call_from_page
from tests.stores.targets.parity_files import remove_parity

__all__ = ["ann"]
pytestmark = pytest.mark.full

LETTER, FILM = {"letter": "Dear Ben"}, {"film": "pictures"}


@pytest.fixture
def log_in(ann, monkeypatch):
    """Switches to a new home directory with this user name, and returns it."""

    def log_in(name):
        (user := ann.folder / "users" / name).mkdir(parents=True)
        monkeypatch.setenv("HOME", str(user))
        return user

    return log_in


@pytest.fixture
def old(ann, log_in):
    """The home directory of the lost laptop. Documents has a schedule, and My Videos has none."""
    user = log_in("old")
    write(user / "Documents", LETTER)
    write(user / "My Videos", FILM)
    ann("backup", user / "Documents", "--to", ann.usb, "--daily", "03:00")
    ann("backup", user / "My Videos")
    return user


@pytest.fixture
def typed(ann, monkeypatch, capsys):
    """Runs a command as a person who gives one answer to all questions; returns stdout, then stderr."""

    def typed(*words, answer="", code=0):
        async def ask(prompt, workers, *, instead, default=""):
            print(prompt)  # noqa: T201 - it stands for the terminal
            return answer or default

        with monkeypatch.context() as patch:
            patch.setattr("capsa.frontends.cli.keys.prompts.ask_shown", ask)
            for name in ("is_terminal", "can_prompt"):
                patch.setattr(recover, name, lambda *_: True)
            patch.setattr(target, "is_interactive", lambda screen: True)
            for module in (recover, resume):
                patch.setattr(module, "is_interactive", lambda screen: True)
            patch.setattr(recover, "ask_shown", ask)
            assert main(["--home", str(ann.home), *map(str, words)]) == code
        return "".join(capsys.readouterr())

    return typed


def recover_words(ann):
    shutil.rmtree(ann.home)
    return "recover", "--from", ann.usb, "--phrase-file", ann.folder / "words", "--no-passphrase"


def states(ann):
    return {one["key"]: one["state"] for one in ann("resume").last["folders"]}


def test_the_default_answers_restore_everything_and_neither_revoke_nor_schedule(ann, old, log_in, typed):
    new, disk = log_in("new"), files_of(ann.usb)
    assert "Next, restore your folders: capsa resume --restore\n" in typed(*recover_words(ann))
    assert f"-> {new / 'My Videos'}\n" in typed("resume", "--restore", answer="n", code=7)
    assert not list(new.iterdir())
    assert "capsa recover --replaces Ann" in typed("resume", "--restore")
    assert (read(new / "Documents"), read(new / "My Videos"), files_of(ann.usb)) == (LETTER, FILM, disk)
    assert "Documents is restored, but this computer does not back it up" in str(ann("status").last["reasons"])
    typed("recover", "--replaces", "Ann", code=7)
    assert set(states(ann).values()) == {"elsewhere"} and not read_settings(ann.home).keep

    write(new / "Documents", edited := {"letter": "Dear Cleo"})
    typed("recover", "--replaces", "Ann", "--yes")
    typed("resume", "--restore")
    assert (states(ann), read(new / "Documents")) == ({"Documents": "here"}, edited)


def test_a_script_that_names_a_folder_is_still_refused_until_the_computer_is_replaced(ann, old, log_in, typed):
    new = log_in("new")
    ann.recover(ann.usb)
    assert "capsa resume --restore" in ann("resume", "Documents", "--restore", code=7).stderr
    assert not list(new.iterdir())
    typed("resume", "Documents", "--restore")
    ann("resume", "My Videos", "--restore", "--yes")
    shutil.rmtree(new / "My Videos")
    assert [one["key"] for one in ann("resume", "--restore").documents] == ["My Videos"]
    assert (read(new / "Documents"), read(new / "My Videos")) == (LETTER, FILM)


@pytest.mark.parametrize("more", [(), ("--verbose",)])
def test_a_person_who_is_alone_reads_of_networks_only_on_request(ann, old, typed, more):
    said = typed(*recover_words(ann), *more, answer="1")
    assert {word in said for word in ("friend", "member", "capsa up", "network ", "node")} == {bool(more)}


def test_after_a_complete_restore_the_status_misses_nothing_and_the_next_computer_gets_all(ann, old, log_in):
    for name, lost in (("second", "Ann"), ("third", "second")):
        new = log_in(name)
        ann.recover(ann.usb, "--replaces", lost, "--name", name)
        assert states(ann) == {"Documents": "paused", "My Videos": "paused"}
        ann("resume", "--restore")
        assert (read(new / "Documents"), read(new / "My Videos")) == (LETTER, FILM)
        status = ann("status").last
        assert "Later changes" not in str(status) and "not backed up yet" not in str(status)
        assert status["kept"][0]["last"] and states(ann) == {"Documents": "here"}
        ann("drill")


def test_a_dismissed_folder_and_one_that_is_backed_up_here_are_not_offered(ann, old):
    ann.backup()
    ann.recover(ann.usb, "--replaces", "Ann", "--name", "second")
    ann.backup()
    ann("resume", "My Videos", "--dismiss")
    assert states(ann) == {"Documents": "paused"}
    ann.recover(ann.usb, "--replaces", "second", "--name", "third")
    assert states(ann) == {"Documents": "paused", "docs": "paused"}


@pytest.mark.parametrize("replaces", ["", "Ann"])
def test_what_cannot_be_restored_is_named_and_stops_no_other_folder(ann, old, log_in, replaces):
    write(old / ".notes", LETTER)
    ann("put", old / ".notes" / "letter", "--as", "upload", code=4)
    ann("backup", old / ".notes")
    ann("backup", "--as", "dump", "--stdin-from", "echo rows")
    new = log_in("new")
    write(new / "My Videos", own := {"film": "made here"})
    ann.recover(ann.usb, "--replaces", replaces)
    said = ann("resume", "--restore", code=1).stderr
    assert "capsa resume .notes --restore --folder PATH" in said and "capsa get upload" in said
    assert (read(new / "Documents"), read(new / "My Videos"), (new / ".notes").exists()) == (LETTER, own, False)
    assert (new / "dump").exists()
    ann("resume", ".notes", "--restore", "--yes", code=7)
    ann("resume", ".notes", "--restore", "--yes", "--folder", new / ".notes")
    assert read(new / ".notes") == LETTER


def test_a_person_is_asked_before_an_inherited_target_is_used(ann, old, typed):
    typed("target", "add", second := ann.disk("second"))
    ann("target", "sync")
    ann.recover(ann.usb, "--replaces", "Ann")
    before = files_of(second)
    assert f"recorded the target {second}." in typed("target", "add", second, code=7)
    assert files_of(second) == before
    typed("target", "add", second, answer="y")


def test_a_drill_does_not_call_lost_what_is_still_to_be_copied_from_the_disk(ann):
    ann.backup("--to", ann.usb)
    ann.recover(ann.usb, "--replaces", "Ann")
    plug_in = ann.unplug(ann.usb)
    ann("target", "add", second := ann.disk("second"), code=1)
    assert ann("drill", code=4).last["outcome"] == "waiting"
    plug_in()
    ann("target", "sync")
    ann("drill")
    for path in objects_of(second):
        path.write_bytes(bytes(path.stat().st_size))
        remove_parity(path)
    ann("drill", code=5)


def test_two_backups_of_one_path_are_not_mixed(ann, old, log_in):
    ann("backup", old / "My Videos", "--as", "films")
    log_in("new")
    ann.recover(ann.usb)
    assert "is also the place of" in ann("resume", "--restore", code=7).stderr


def test_the_pinned_snapshot_is_not_to_be_restored_over_damaged_files(ann, old):
    for content in ("intact", "encrypted"):
        write(old / "Documents", {f"letter{number}": content for number in range(25)})
        ann("backup", old / "Documents")
    warning = ann.recover(ann.usb, "--replaces", "Ann").last["backups"]["folders"][0]["warning"]
    in_web_ui = call_from_page(ann.home, get_backups).folders[0].warning
    assert "ransomware" in in_web_ui and "capsa " not in in_web_ui
    _, *words, placeholder = warning.split("'")[1].split()
    assert placeholder == "DIR"
    ann(*words, old / "out")
    assert read(old / "out" / "Documents")["letter0"] == "intact"


def test_enter_accepts_the_locations_but_the_end_of_the_input_does_not(ann, old, log_in):
    new = log_in("new")
    ann.recover(ann.usb)
    for key, code in ((b"\x04", 7), (b"\n", 0)):
        with AtTerminal(ann.home, "resume", "--restore", environment={"HOME": str(new)}) as terminal:
            terminal.expect("[Y/n] ")
            terminal.press(key)
            assert (terminal.end(), (new / "Documents").exists()) == (code, code == 0)
