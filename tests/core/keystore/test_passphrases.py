"""Passphrases out of files: what a person would type, and what earlier versions took instead."""

from __future__ import annotations

import pytest

from capsa.core.keystore.key_file import check_new_passphrase, passphrases_in
from capsa.errors import UsageError

SECRET = "correct horse"


@pytest.mark.parametrize("text", [SECRET, f"\ufeff{SECRET}", f"{SECRET}\n\n", f"\r\n{SECRET}\r\n", f"{SECRET} \n"])
def test_the_only_line_of_a_file_comes_first_and_what_it_was_taken_for_last(text: str) -> None:
    found = passphrases_in(text)
    assert (found[0], found[-1]) == (SECRET, text)
    assert check_new_passphrase(found[0]) == SECRET


def test_spaces_that_were_typed_are_tried_too() -> None:
    assert f" {SECRET} " in passphrases_in(f" {SECRET} \n")


@pytest.mark.parametrize("text", ["", " ", "\t \n", "one\ntwo", "\ufeffx", "tre\u200bs", "\x1b[D"])
def test_what_nobody_can_type_becomes_no_passphrase(text: str) -> None:
    with pytest.raises(UsageError) as raised:
        check_new_passphrase(passphrases_in(text, text)[-1])
    assert raised.value.hint
    assert check_new_passphrase("zwölf\tgrüne \U0001f40e")
