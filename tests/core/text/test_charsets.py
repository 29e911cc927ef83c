"""Bytes as text: what marks itself is read, and what could be anything is refused."""

from __future__ import annotations

import base64
from email.message import EmailMessage

import pytest

from capsa.core.text.charsets import decode_text, with_mail_parts
from capsa.errors import UsageError

TEXT = 'zone = "Köln"\r\n'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-32", "utf-16-le", "utf-16-be"])
def test_unicode_is_read_with_its_mark_or_without(encoding: str) -> None:
    assert decode_text(TEXT.encode(encoding), "f") == TEXT


def test_a_mark_of_the_other_byte_order_is_heeded() -> None:
    assert decode_text(b"\xfe\xff" + TEXT.encode("utf-16-be"), "f") == TEXT


def test_a_code_page_is_guessed_only_where_ascii_is_all_that_matters() -> None:
    data = "“Jörg”: option brand".encode("cp1252")
    assert decode_text(data, "f", ascii_matters=True) == "“Jörg”: option brand"
    with pytest.raises(UsageError, match="f is not UTF-8") as raised:
        decode_text(data, "f")
    assert "UTF-8" in raised.value.hint


@pytest.mark.parametrize(
    "data", [b"PK\x03\x04\0\0\0\x01abc", b"%PDF-1.7\n\xff\0\x81stream", b"\xff\xfea", b"a\0b\0\xff"]
)
def test_what_is_no_text_is_called_that(data: bytes) -> None:
    with pytest.raises(UsageError, match="f is not"):
        decode_text(data, "f", ascii_matters=True)


@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_the_text_parts_of_a_saved_mail_are_read(end: str) -> None:
    mail = EmailMessage()
    mail.set_content("Grüße! " + "option brand " * 20, cte="base64")
    mail.add_alternative("<p>Grüße!</p>", subtype="html", cte="base64")
    mail.add_attachment(bytes(100), maintype="image", subtype="png")
    text = with_mail_parts(mail.as_string().replace("\n", end))
    assert "Grüße! option brand option" in text
    assert "<p>Grüße!</p>" in text
    assert "\0" not in text


def test_a_mail_that_was_cut_off_is_read_as_far_as_it_goes() -> None:
    body = base64.b64encode(b"option brand simple").decode()
    for end in range(len(body)):
        assert with_mail_parts(f"Content-Transfer-Encoding: BASE64\n\n{body[:end]}").endswith(
            "option brand simple"[: end * 3 // 4]
        )
    assert with_mail_parts(body) == body
