"""Texts that commands are given, in files or as arguments: read within bounds, or refused with the cause."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from capsa.core.members.cards import format_card
from capsa.errors import CapsaError, NotFoundError, UsageError
from capsa.frontends.cli.inputs import check_stdin, read_pasted, read_text
from capsa.frontends.cli.parser import parse
from tests.core.genuine import CARD


def test_a_file_is_read_with_or_without_a_byte_order_mark(tmp_path: Path) -> None:
    for encoding in ("utf-8", "utf-8-sig", "utf-16"):
        (tmp_path / "f").write_text("Jörg's words", encoding=encoding)
        assert read_text(str(tmp_path / "f")) == "Jörg's words"


def test_what_cannot_be_one_is_refused_with_the_cause(tmp_path: Path) -> None:
    (tmp_path / "huge").touch()
    os.truncate(tmp_path / "huge", 5 * 10**9)
    (tmp_path / "empty").write_text(" \n")
    (tmp_path / "western").write_text("Jörg's words", encoding="cp1252")
    causes = {
        "huge": "too long",
        "empty": "is empty",
        "western": "western is not UTF-8",
        ".": "folder",
        "absent": "cannot be read",
    }
    for name, says in causes.items():
        with pytest.raises(CapsaError, match=says) as raised:
            read_text(str(tmp_path / name))
        assert raised.value.hint


def test_an_argument_is_the_text_itself_or_names_its_file(tmp_path: Path) -> None:
    card = format_card(CARD)
    (tmp_path / "card.txt").write_text(card)
    assert read_pasted(f"<{card}>", "a card") == f"<{card}>"
    assert read_pasted(str(tmp_path / "card.txt"), "a card") == card
    for neither in ("hunter2", "x" * 5000, "a\0b"):
        with pytest.raises(NotFoundError, match="neither a card nor an existing file") as raised:
            read_pasted(neither, "a card")
        assert neither not in raised.value.message
    with pytest.raises(UsageError, match="folder"):
        read_pasted(str(tmp_path), "a card")


def test_the_recovery_words_may_come_from_stdin_only_if_no_card_is_read_there():
    check_stdin(parse(["recover", "--from", "disk", "--phrase-file", "-"]))
    for card in ([], ["-", "--from", "disk"]):
        with pytest.raises(UsageError, match="Two inputs"):
            check_stdin(parse(["recover", *card, "--phrase-file", "-"]))
