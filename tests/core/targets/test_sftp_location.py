"""The URLs of SFTP targets. Their canonical forms are stored, so these must not change."""

from __future__ import annotations

import pytest

from capsa.core.targets.sftp_location import SftpLocation, parse_sftp_location
from capsa.errors import UsageError


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("sftp://nas/", ("", "nas", None, "/")),
        ("sftp://ann@NAS:2222/a b/%20/@c:d", ("ann", "NAS", 2222, "/a b/%20/@c:d")),
        ("sftp://ann@example.net@nas/~", ("ann@example.net", "nas", None, ".")),
        ("sftp://[::1]/~/-a/@b", ("", "::1", None, "./-a/@b")),
        ("sftp://[fe80::1%eth0]:22/capsa-target/ann", ("", "fe80::1%eth0", 22, "/capsa-target/ann")),
    ],
)
def test_canonical_locations(text, parts):
    assert parse_sftp_location(text) == SftpLocation(*parts) and str(SftpLocation(*parts)) == text


@pytest.mark.parametrize("text", ["SFTP://nas/a", "sftp://nas//a/./", "sftp://nas/a/capsa-target/"])
def test_other_spellings_name_the_same_folder(text):
    assert str(parse_sftp_location(text)) == "sftp://nas/a"


@pytest.mark.parametrize(
    "rest",
    [
        *("ann:secret@nas/a", "ann:12/secret@nas/a", "ann:secret@x@nas/a", "ann%3Asecret@nas/a", "ann:secret/a"),
        *("-v/a", "-v@nas/a", "a b@nas/a", "$USER@nas/a", "nas;/a", "`nas`/a", "%h/a", "@nas/a", "/a", "::1/a"),
        *("nas", "nas:0/a", "nas:65536/a", "nas:/a", "nas/a/../b", "nas/a\n", "nas/\udcff", "nas/" + "a" * 1000),
    ],
    ids=lambda rest: ascii(rest[:24]),
)
def test_passwords_options_and_shell_text_are_refused_without_an_echo(rest):
    with pytest.raises(UsageError) as caught:
        parse_sftp_location(f"sftp://{rest}")
    assert "secret" not in caught.value.message + caught.value.hint
