"""Advice is data: a name is one argument whatever it contains, and every frontend has its own wording."""

from __future__ import annotations

import shlex

import msgspec
import pytest

from capsa.advice import Advice, Remedy, advise, at_terminal
from capsa.core.messages import Failure, LocalFailure
from capsa.errors import RefusedError

NAMES = [
    "Photos old",
    "Ann's",
    'a "b"',
    "$(reboot)",
    "`capsa leave`",
    "{name}",
    "Rom & Bios",
    "[?*]",
    "a\\",
    "~",
    "a\nb",
]


@pytest.mark.parametrize("name", NAMES)
def test_a_name_is_one_argument_of_one_command(name):
    advice = advise("{name} is a folder: `capsa rm -r {name}`", name=name)
    assert advice.remedies == (Remedy("rm", ("-r", name)),)
    assert shlex.split(advice.text.removeprefix(f"{name} is a folder: ")) == ["capsa", "rm", "-r", name]


def test_a_name_with_a_dash_is_not_taken_for_an_option():
    advice = advise("`capsa restore {key} --into={place} --overwrite`", key="--delete", place="-x")
    assert advice.text == "capsa restore --into=-x --overwrite -- --delete"


def test_the_marks_around_a_command_differ_from_those_within_it():
    assert advise("Run `capsa ls {key}`.", key="a").text == "Run 'capsa ls a'."
    assert advise("Run `capsa ls {key}`.", key="a b").text == "Run `capsa ls 'a b'`."


def test_absent_values_are_left_out_and_placeholders_are_told_from_names():
    [remedy] = advise("`capsa bin restore {keys} --at={time} --as PATH`", keys=["a", "USB"], time=None).remedies
    assert remedy == Remedy("bin restore", ("a", "USB", "--as", "PATH"), placeholders=("PATH",))


def test_joined_advice_keeps_both_wordings_and_all_remedies():
    advice = "a --b.txt is gone." + at_terminal("Add --anyway.") + advise("Run `capsa kit`.", web="Print it.")
    text, web = "a --b.txt is gone. Add --anyway. Run 'capsa kit'.", "a --b.txt is gone. Print it."
    assert advice == Advice(text, web, (Remedy("kit"),))


def test_an_error_keeps_no_secret_in_its_remedies():
    error = RefusedError("No.", advise("Run `capsa get {cap}`.", cap="capsa:cap:abcdefgh"))
    assert "abcdefgh" not in repr(error.advice)


@pytest.mark.parametrize("sender", [Failure, LocalFailure])
@pytest.mark.parametrize("receiver", [Failure, LocalFailure])
def test_remedies_cross_only_the_control_socket_and_releases_still_get_the_hint(sender, receiver):
    error = RefusedError("No.", advise("Run `capsa kit`.", web="Print it."))
    received = msgspec.msgpack.decode(msgspec.msgpack.encode(sender.of(error)), type=receiver).as_error()
    assert type(received) is RefusedError
    assert received.advice == (error.advice if sender is receiver is LocalFailure else Advice.of(error.hint))
