"""What people type, paste, or keep in a file: caps, cards, invites, keys of files, addresses, keystores, kits."""

from __future__ import annotations

import unicodedata
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC
from typing import Final

from msgspec.structs import replace

from capsa.api.home.recovery_phrase import phrase_of, read_phrase
from capsa.client.scan.exclusions import NO_RULES
from capsa.core.files.caps import Cap, format_cap, parse_cap
from capsa.core.files.filenames import escape_filename, escape_non_ascii, has_escaped_bytes, unescape_path
from capsa.core.files.names import (
    PATH_SIZE_MAX,
    check_new_path,
    check_path,
    check_prefix,
    folders_of,
    last_part,
    spellings,
)
from capsa.core.ids import from_base32
from capsa.core.keystore.key_file import (
    KdfCost,
    OpenKeystore,
    SealedKeystore,
    check_new_passphrase,
    parse_keystore,
    passphrases_in,
)
from capsa.core.keystore.kit import Kit, format_kit
from capsa.core.members.cards import format_card, format_invite, parse_card, parse_invite
from capsa.core.snapshots.moments import parse_moment
from capsa.core.target_kinds import kind_of
from capsa.core.targets.typed_places import read_typed_place
from capsa.core.text.armour import CHECKSUM_SIZE, SCHEME_CAP, SCHEME_CARD, SCHEME_INVITE, armour
from capsa.core.text.charsets import decode_text
from capsa.core.text.times import show_moment
from capsa.errors import CapsaError
from capsa.frontends.cli.output import safe_line
from capsa.frontends.kit_page import kit_page
from capsa.net.transports.tcp import parse_address
from tests.core.cast import seed
from tests.core.genuine import CARD, IDS, INVITE, KEYS
from tests.fuzz.mutations import odd_fields
from tests.fuzz.target import Target

ENTROPY: Final = seed("entropy")
_WORK_KIB_MAX: Final = 4 * 1024 * 1024
"""Some seconds of a small machine."""
CAP: Final = Cap(IDS[0], seed("key"))


def typed(data: bytes) -> str:
    """Text as Python gets it from a command line, where what is no UTF-8 comes as lone surrogates."""
    return data.decode(errors="surrogateescape")


def _ignore_file(data: bytes) -> None:
    NO_RULES.within("", data, ".capsaignore").exclude("a/b/Icon.1", is_folder=True)


def _armoured(scheme: str, read_and_write: Callable[[str], str]) -> Callable[[bytes], None]:
    """As it was typed; and with its checksum made right, as whoever means harm would make it."""

    def run(data: bytes) -> None:
        for text in (typed(data), armour(scheme, data)):
            try:
                written = read_and_write(text)
            except CapsaError:
                continue
            assert written == read_and_write(written)

    return run


def _and_its_data(text: str) -> list[bytes]:
    return [text.encode(), from_base32(text.partition(":")[2])[:-CHECKSUM_SIZE]]


def _and_odd_ones(text: str) -> list[bytes]:
    whole, data = _and_its_data(text)
    return [whole, data, *odd_fields(data)]


def _key(data: bytes) -> None:
    """A key, and the beginning of one: in the one form, and safe in all its parts."""
    text = typed(data)
    with suppress(CapsaError):
        assert check_prefix(text).rstrip("/") == unicodedata.normalize("NFC", text).rstrip("/")
    path = check_path(text)
    assert check_path(path) == path == unicodedata.normalize("NFC", text)
    assert 0 < len(path.encode()) <= PATH_SIZE_MAX
    assert all(check_path(folder) == folder for folder in folders_of(path))
    assert last_part(path) not in ("", ".", "..") and not any(ord(character) < ord(" ") for character in path)


def _file_name(data: bytes) -> None:
    """A name on a disk: it has a key that can be written, shown and typed, and comes back; no key leads elsewhere."""
    name = data.replace(b"/", b"").replace(b"\0", b"")[:255]
    if name not in (b"", b".", b".."):
        for part in (escape_filename(name), escape_non_ascii(name)):
            assert unescape_path(part) == name or not has_escaped_bytes(part)
            if len(part.encode()) <= PATH_SIZE_MAX:
                assert check_new_path(part) == part
                assert b"\\" in name or part in spellings(safe_line(part))
    path = data.decode(errors="replace")
    assert unescape_path(path).count(b"/") == path.count("/")


def _address(data: bytes) -> None:
    """Where a peer says that it can be reached."""
    host, port = parse_address(typed(data))
    assert host and 0 <= port < 2**16


def _target_place(data: bytes) -> None:
    kind, text = read_typed_place(typed(data))
    assert kind.is_path or kind_of(text) is kind


def _keystore(data: bytes) -> None:
    """Read without opening it, which it may make costly, within bounds."""
    keystore = parse_keystore(data)
    assert parse_keystore(keystore.encode()) == keystore
    if isinstance(keystore, OpenKeystore):
        assert keystore.reveal(KEYS.owner) == ENTROPY
    else:
        assert keystore.hardness.memory_kib * keystore.hardness.passes <= _WORK_KIB_MAX


def _keystores() -> list[bytes]:
    light = KdfCost(memory_kib=8, passes=1, lanes=1)
    sealed = SealedKeystore.seal(ENTROPY, "open sesame", owner=KEYS.owner, salt=bytes(16), hardness=light)
    absurd = replace(sealed, hardness=KdfCost(memory_kib=2**31, passes=1, lanes=1))
    return [keystore.encode() for keystore in (OpenKeystore(ENTROPY), sealed, absurd)]


def _passphrase(data: bytes) -> None:
    """What a file says as a passphrase; one that is new can be typed."""
    found = passphrases_in(decode_text(data, "The file"))
    new = check_new_passphrase(found[0])
    assert passphrases_in(f"\ufeff{new}\r\n\n")[0] == new.strip()


def _kit(data: bytes) -> None:
    """Read as `recover` reads it: its words, then its card."""
    text = decode_text(data, "The kit")
    with suppress(CapsaError):
        entropy = read_phrase(text)
        assert read_phrase(phrase_of(entropy)) == entropy
    card = parse_card(text)
    assert parse_card(format_card(card)) == card


def _kits() -> list[bytes]:
    kit = Kit(KEYS.owner, "Anna", "Olga", "2026-11-22", tuple(phrase_of(ENTROPY).split()), CARD)
    short = f"{phrase_of(ENTROPY)}\n{format_card(CARD)}\n"
    return [
        format_kit(kit, "").encode(),
        kit_page(kit, "").encode(),
        short.encode(),
        f"<html><![if x]>{short}<![endif]>".encode(),
    ]


def _moment(data: bytes) -> None:
    with suppress(CapsaError):
        end = parse_moment(typed(data), 1_800_000_000, UTC)
        assert end is None or end == parse_moment(show_moment(end - 1, UTC) + f":{int(end - 1) % 60:02}", 0, UTC)


TARGETS: Final = [
    Target(
        "cap",
        _armoured(SCHEME_CAP, lambda text: format_cap(parse_cap(text))),
        lambda: [*_and_its_data(format_cap(CAP)), *_and_its_data(format_cap(Cap(CAP.root, CAP.key, 13, 400)))],
        2_000,
    ),
    Target(
        "card",
        _armoured(SCHEME_CARD, lambda text: format_card(parse_card(text))),
        lambda: _and_odd_ones(format_card(CARD)),
        500,
    ),
    Target(
        "invite",
        _armoured(SCHEME_INVITE, lambda text: format_invite(parse_invite(text))),
        lambda: _and_odd_ones(format_invite(INVITE)),
        500,
    ),
    Target(
        "key of a file",
        _key,
        lambda: [b"photos/2024/sea.jpg", "Zo\u00eb/e\u0301te\u0301/\U0001f419".encode(), b"a/./b//../c"],
        4_000,
    ),
    Target(
        "name of a file",
        _file_name,
        lambda: [b"Icon\r", b"caf\xe9.txt", "e\u0301\U0010fe0d\U0010fe2f".encode(), b"a\\xff\\u202e"],
        4_000,
    ),
    Target("ignore file", _ignore_file, lambda: [b"Icon[\r]\r\n!/a/**/*.[![:digit:]x-z]\\ \n#\n?/\n"], 500),
    Target("address", _address, lambda: [b"tcp://[2001:db8::1]:4747", b"tcp://example.org:4747"], 4_000),
    Target("place of a target", _target_place, lambda: [b" SFTP://ann@nas/a", b"rclone:drive:a", b"/media/a"], 1_000),
    Target("moment", _moment, lambda: [b"Tue, 15 Dec 2026 03:00:12 +0100", b"3 days ago 11:59 pm"], 2_000),
    Target("keystore", _keystore, _keystores, 2_000),
    Target(
        "passphrase in a file", _passphrase, lambda: [b"\xef\xbb\xbfopen sesame\r\n\n", "ö\n".encode("utf-16")], 2_000
    ),
    Target("recovery kit", _kit, _kits, 200),
]
