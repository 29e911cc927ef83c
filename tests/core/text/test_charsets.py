"""Users' text files are UTF-8, or UTF-16 with a byte-order mark. Everything else is refused with one message."""

from __future__ import annotations

import pytest

from capsa.core.text.charsets import decode_text
from capsa.errors import UsageError

TEXT = 'zone = "Köln"\r\n'
MARK = "\ufeff"


def test_a_file_without_a_mark_is_read_as_utf_8() -> None:
    assert decode_text(TEXT.encode(), "list.txt") == TEXT


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_a_byte_order_mark_is_honoured_and_removed(encoding: str) -> None:
    assert decode_text((MARK + TEXT).encode(encoding), "list.txt") == TEXT


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(TEXT.encode("cp1252"), id="a Windows code page"),
        pytest.param("*.log".encode("utf-16-le"), id="UTF-16 without a mark"),
        pytest.param((MARK + TEXT).encode("utf-32-le"), id="UTF-32"),
        pytest.param(TEXT.encode("utf-16")[:-1], id="truncated UTF-16"),
        pytest.param(b"PK\x03\x04\0\0\0\x01abc", id="a document"),
    ],
)
def test_any_other_file_is_refused_by_name_with_the_advice_to_save_it_in_utf_8(data: bytes) -> None:
    with pytest.raises(UsageError) as raised:
        decode_text(data, "list.txt")
    assert raised.value.message == "list.txt is not UTF-8 text."
    assert raised.value.hint == "Save it as plain text in UTF-8."
