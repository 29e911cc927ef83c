"""Commands of a home alone: what they refuse, and with which exit code. In this process, without a network."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from mnemonic import Mnemonic

from capsa.api.home.folder import DataDirectory, home_folder
from capsa.core.keys import Ed25519Key, OwnerKeys
from capsa.core.members.cards import Invite, format_card, format_invite, make_card
from capsa.core.members.statements import found, invite, network_id
from capsa.frontends.cli import main
from tests.frontends.cli.inprocess import Capsa
from tests.homes import owner_keys

COMMANDS = (*(["invite"], ["card"], ["up"], ["put", "x"], ["get", "x"], ["ls"], ["info", "x"], ["peers"], ["status"]),)


def expired_invite() -> str:
    owner, one_time = OwnerKeys.from_entropy(bytes(32)), bytes(range(32))
    founding = found(owner.signing, nonce=bytes(16), created=0)
    network = network_id(founding)
    grant = invite(owner.signing, network, one_time=Ed25519Key(one_time).public, created=0, expires=1)
    return format_invite(Invite(make_card(founding, bytes(32), ()), grant, one_time))


def a_card() -> str:
    founding = found(OwnerKeys.from_entropy(bytes(32)).signing, nonce=bytes(16), created=0)
    return format_card(make_card(founding, bytes(32), ()))


def test_init_makes_a_home_and_tells_its_phrase(capsa: Capsa) -> None:
    code, [told] = capsa("init", "--name", "Ann", "--no-passphrase")
    home = DataDirectory.open(capsa.home)
    assert code == 0
    assert home.name == "Ann"
    phrase = Mnemonic("english")
    assert len(told["phrase"].split()) == 24
    assert phrase.check(told["phrase"])
    entropy = bytes(phrase.to_entropy(told["phrase"]))
    assert OwnerKeys.from_entropy(entropy).owner == home.owner == owner_keys(home).owner
    assert {*told} >= {"owner", "network", "node", "phrase"}


@pytest.mark.safety
def test_init_on_an_existing_data_directory_is_refused_and_changes_nothing(alone: Capsa) -> None:
    before = {path: path.read_bytes() for path in alone.home.rglob("*") if path.is_file()}
    code, [told] = alone("init", "--no-passphrase")
    assert code == 7
    assert told["error"]["kind"] == "refused"
    assert {path: path.read_bytes() for path in alone.home.rglob("*") if path.is_file()} == before


@pytest.mark.parametrize(
    ("words", "passphrase"),
    [
        (["init"], None),
        (["init", "--no-passphrase", "--passphrase-file", "f"], None),
        (["init"], "\udcff"),
        (["init", "--copies", "three", "--no-passphrase"], ""),
        (["init", "--copies", "65", "--no-passphrase"], ""),
        (["init", "--copies", "-1", "--no-passphrase"], ""),
        (["init", "--name", "a\nb", "--no-passphrase"], ""),
        (["init", "--name", "a" * 65, "--no-passphrase"], ""),
        (["join", "capsa-invite:nonsense", "--no-passphrase"], ""),
        (["join", a_card(), "--no-passphrase"], ""),
        (["join", expired_invite(), "--invite-file", "f", "--no-passphrase"], ""),
    ],
)
def test_a_home_is_not_made_from_what_cannot_be_understood(
    capsa: Capsa, monkeypatch: pytest.MonkeyPatch, words: list[str], passphrase: str | None
) -> None:
    monkeypatch.delenv("CAPSA_PASSPHRASE")
    if passphrase is not None:
        monkeypatch.setenv("CAPSA_PASSPHRASE", passphrase)
    code, [told] = capsa(*words)
    assert code == 2
    assert told["error"]["kind"] == "usage"
    assert not capsa.home.exists()


def test_an_expired_invite_is_refused(capsa: Capsa) -> None:
    code, [told] = capsa("join", expired_invite())
    assert code == 7
    assert "expired" in told["error"]["message"]
    assert not capsa.home.exists()


def test_an_invite_file_that_is_not_there_is_not_found(capsa: Capsa, tmp_path: Path) -> None:
    assert capsa("join", "--invite-file", str(tmp_path / "nothing"))[0] == 3


@pytest.mark.parametrize("words", COMMANDS, ids=" ".join)
def test_every_command_says_that_there_is_no_home(capsa: Capsa, words: list[str]) -> None:
    code, [told] = capsa(*words)
    assert code == 10
    assert told["error"]["kind"] == "home"
    assert all(f"'capsa {way}'" in told["error"]["hint"] for way in ("init", "join", "recover"))
    assert capsa.stderr.count("\n") == 1
    assert not capsa.home.exists()


@pytest.mark.parametrize("home", ["", None])
def test_a_user_without_a_home_folder_is_told_to_name_one(
    home: str | None, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """As in many containers: neither `HOME` nor a line of passwd(5)."""
    for name in ("CAPSA_HOME", "XDG_DATA_HOME", "HOME"):
        monkeypatch.delenv(name, raising=False)
    if home is not None:
        monkeypatch.setenv("HOME", home)

    def unknown(number: int) -> None:
        raise KeyError(f"getpwuid(): uid not found: {number}")

    monkeypatch.setattr("pwd.getpwuid", unknown)
    assert main(["ls"]) == 2
    assert "no home directory" in (told := capsys.readouterr().err) and "--home" in told


@pytest.mark.parametrize("words", COMMANDS, ids=" ".join)
def test_every_command_refuses_a_home_of_a_newer_version(alone: Capsa, words: list[str]) -> None:
    facts = json.loads((alone.home / "home.json").read_text())
    (alone.home / "home.json").write_text(json.dumps({**facts, "format": 3}))
    code, [told] = alone(*words)
    assert code == 10
    assert "newer" in told["error"]["message"]


@pytest.mark.parametrize("words", [["invite"], ["put", __file__], ["get", "x"], ["ls"], ["info", "x"]], ids=" ".join)
def test_commands_that_need_keys_say_that_they_are_locked(alone: Capsa, words: list[str]) -> None:
    (alone.home / "keys" / "owner.json").write_text('{"version": 1, "kdf": "scrypt"}')
    code, [told] = alone(*words)
    assert code == 9
    assert told["error"]["kind"] == "locked"


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (["up", "--listen", "udp://a:1"], "udp://a:1"),
        (["up", "--listen", "none", "--listen", "tcp://a:1"], "none"),
        (["up", "--peer", "some where"], "some where"),
        (["up", "--capacity", "much"], "much"),
        (["up", "--zone", "a\x1b"], "name"),
        (["up", "--http", "0.0.0.0:8080"], "--http"),
        (["invite", "--expires", "soon"], "soon"),
        (["put", "."], "folder"),
        (["put", "-"], "stdin"),
        (["put", "a", "b", "--as", "c"], "--as"),
        (["put", "a", "--as", "../c"], "../c"),
        (["put", "a", "--copies", "-1"], "--copies"),
        (["put", "a", "--copies", "65"], "--copies"),
        (["get"], "No file"),
        (["get", "a", "--cap-file", "b"], "Two files"),
        (["get", "capsa-cap:nonsense"], "cap"),
        (["get", "capsa-invite:secret"], "invite"),
        (["get", "a", "-o", "-"], "--json"),
        (["get", "//a"], "/a"),
        (["ls", "a//b"], "a//b"),
        (["info", "a/"], "a/"),
    ],
)
def test_what_cannot_be_understood_is_a_usage_error_before_anything_happens(
    alone: Capsa, words: list[str], named: str
) -> None:
    code, [told] = alone(*words)
    assert code == 2
    assert told["error"]["kind"] == "usage"
    assert named in told["error"]["message"]
    assert "secret" not in told["error"]["message"]


def test_unknown_settings_are_refused_with_the_nearest_name(alone: Capsa) -> None:
    (alone.home / "capsa.toml").write_text("capasity = 1\n")
    code, [told] = alone("up")
    assert code == 2
    assert "'capacity'" in told["error"]["hint"]


def test_an_unknown_log_level_is_refused(alone: Capsa, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CAPSA_LOG", "loud")
    assert alone("up")[0] == 2


@pytest.mark.gate
def test_alone_a_put_is_stored_in_fewer_copies_than_asked(alone: Capsa, tmp_path: Path) -> None:
    note = tmp_path / "note.txt"
    note.write_text("a note")
    code, [told] = alone("put", str(note))
    assert code == 4
    assert told["copies"] == {"durable": 1, "wanted": 4, "offline": 0}
    code, [told] = alone("put", str(note))
    assert (code, told["unchanged"], told["copies"]) == (4, True, {"durable": 1, "wanted": 4, "offline": 0})
    code, [told] = alone("put", str(note), "--as", "other", "--copies", "0")
    assert (code, told["copies"]) == (0, {"durable": 1, "wanted": 1, "offline": 0})
    code, [told] = alone("status")
    assert (code, told["health"]) == (0, "alone")
    assert told["underreplicated"] > 0
    target = tmp_path / "back.txt"
    assert alone("get", "note.txt", "-o", str(target))[0] == 0
    assert target.read_text() == "a note"


def test_an_invite_of_nobody_who_listens_comes_with_a_hint(alone: Capsa) -> None:
    code, [told] = alone("invite")
    assert code == 0
    assert told["invite"].startswith("capsa-invite:")
    assert "capsa up" in alone.stderr


@pytest.mark.gate
def test_joining_with_nobody_to_ask_is_left_to_up(
    alone: Capsa, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    _, [told] = alone("invite")
    joiner = Capsa(tmp_path / "joiner", capsys)
    code, [joined] = joiner("join", told["invite"])
    assert (code, joined["admitted"]) == (0, False)
    assert "'capsa up'" in joiner.stderr and "'capsa up --peer " in joiner.stderr
    assert joined["network"] == json.loads((alone.home / "home.json").read_text())["network"]
    code, [refused] = joiner("invite")
    assert (code, refused["error"]["kind"]) == (7, "refused")


def test_an_error_of_ours_is_a_sentence_without_a_traceback(
    alone: Capsa, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def broken(root: Path) -> DataDirectory:
        raise ZeroDivisionError("unheard of")

    monkeypatch.setattr(DataDirectory, "open", broken)
    code, [told] = alone("ls")
    assert code == 1
    assert "unheard of" in told["error"]["message"]
    assert "Traceback" not in alone.stderr
    monkeypatch.setenv("CAPSA_DEBUG", "1")
    alone("ls")
    assert "Traceback" in alone.stderr


@pytest.mark.parametrize("folder", ["~", "$HOME", "${HOME}"])
@pytest.mark.parametrize("way", ["--home", "CAPSA_HOME"])
def test_what_no_shell_expanded_is_the_home_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], way: str, folder: str
) -> None:
    """As in a crontab, which would else make a folder called `$HOME`, with the keys in it."""
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    monkeypatch.setenv("HOME", str(tmp_path / "ann"))
    monkeypatch.delenv("CAPSA_HOME")
    if way == "CAPSA_HOME":
        monkeypatch.setenv(way, f"{folder}/capsa")
    assert main([*([f"--home={folder}/capsa"] if way == "--home" else []), "init", "--no-passphrase"]) == 0
    assert (tmp_path / "ann" / "capsa" / "home.json").exists()
    assert not any((tmp_path / "work").iterdir())
    assert home_folder(f"{folder}/capsa") == tmp_path / "ann" / "capsa"


@pytest.mark.parametrize("folder", ["~", "$HOME"])
def test_a_home_in_a_folder_called_tilde_is_found_and_told(
    alone: Capsa, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], folder: str
) -> None:
    """As earlier versions made them."""
    (alone.home.parent / folder).mkdir()
    alone.home.rename(alone.home.parent / folder / "capsa")
    monkeypatch.chdir(alone.home.parent)
    monkeypatch.setenv("HOME", str(alone.home.parent / "ann"))
    assert main([f"--home={folder}/capsa", "ls"]) == 10
    assert f"Move {alone.home.parent}/{folder}/capsa to {alone.home.parent}/ann/capsa" in capsys.readouterr().err
    assert main(["--home=~nobody-of-that-name/x", "init", "--no-passphrase"]) == 10


def test_files_that_options_name_may_lie_below_a_tilde(
    alone: Capsa, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    assert alone("kit", "--output=~/kit.html")[0] == 0
    assert (tmp_path / "kit.html").exists()


@pytest.mark.gate
def test_a_prefix_under_which_nothing_lies_is_told(alone: Capsa) -> None:
    """And the exit code stays: to scripts a list may be empty."""
    assert alone("ls", "phtos") == (0, [])
    assert "Nothing is stored under phtos." in alone.stderr
    assert alone("bin", "list", "phtos") == (0, [])
    assert "phtos" in alone.stderr
    assert alone("ls", ".") == (0, [])
    assert alone.stderr == ""
