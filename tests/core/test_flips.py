"""What is signed, sealed, or given away as text, with a bit flipped: refused, wherever that bit is.

Statements, node records, heads, claim parts and receipts are flipped in the tests of their modules, the handshake's
payload in those of `capsa.node.members.identity`, records in those of the session, segments in those of the stores.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import pytest

from capsa.core.catalog.pages import Leaf, open_page, seal_page
from capsa.core.claims import ReleaseNote
from capsa.core.copies.proofs import proof, proves
from capsa.core.encryption import SUITE_CHACHA20_POLY1305, seal, unseal
from capsa.core.files.caps import Cap, format_cap, parse_cap
from capsa.core.files.pages import parse_root
from capsa.core.files.private import open_secret, seal_secret
from capsa.core.files.tree import Metadata, inline_root
from capsa.core.files.tree import seal_page as seal_file_page
from capsa.core.ids import Buffer
from capsa.core.keys import Label
from capsa.core.keystore.key_file import KdfCost, OpenKeystore, SealedKeystore, parse_keystore
from capsa.core.members.cards import format_card, format_invite, parse_card, parse_invite
from capsa.core.members.duplicates import prove_presence, verify_presence
from capsa.errors import CapsaError, IntegrityError
from tests.core.cast import seed
from tests.core.catalog.samples import SECRET, version
from tests.core.genuine import CARD, CAST, CLAIMS, IDS, INVITE, KEYS, NETWORK, NONCE, RELEASE

ENTROPY = seed("entropy")
CHUNK, CHUNK_KEY = seal(SECRET, Label.SEAL_CHUNK, b"the sea, the sea", SUITE_CHACHA20_POLY1305)
ROOT = seal_file_page(SECRET, inline_root(Metadata("sea.txt", "text/plain", 0, 0o644), b"the sea"))
CATALOG, CATALOG_PAGE = seal_page(Leaf((version("beach/sea.jpg"),)), SECRET, CLAIMS[0])
SEALED_KEYSTORE = SealedKeystore.seal(
    ENTROPY, "open sesame", owner=KEYS.owner, salt=bytes(16), hardness=KdfCost(memory_kib=8, passes=1, lanes=1)
)
BOOTS = {"boot": bytes(16), "other": NONCE}
SMALL = 300
SAMPLE = b"what a holder read"


def text(data: Buffer) -> str:
    """As Python hands over what was typed."""
    return bytes(data).decode(errors="surrogateescape")


def open_keystore(data: Buffer) -> bytes:
    keystore = parse_keystore(bytes(data))
    if isinstance(keystore, OpenKeystore):
        return keystore.reveal(KEYS.owner)
    return keystore.reveal(KEYS.owner, "open sesame")


def check_proof(given: Buffer) -> None:
    if not proves(bytes(given), NONCE, CAST.node("anna"), IDS[0], SAMPLE, len(SAMPLE)):
        raise IntegrityError("This proves nothing.")


GENUINE: dict[str, tuple[bytes, Callable[[Buffer], object]]] = {
    "release": (RELEASE.signed, lambda data: ReleaseNote.parse(data, NETWORK)),
    "proof of possession": (proof(NONCE, CAST.node("anna"), IDS[0], SAMPLE, len(SAMPLE)), check_proof),
    "proof of presence": (
        prove_presence(CAST.device("anna"), NETWORK, **BOOTS),
        lambda data: verify_presence(CAST.node("anna"), NETWORK, **BOOTS, proof=bytes(data)),
    ),
    "sealed chunk": (CHUNK, lambda data: unseal(CHUNK_KEY, Label.SEAL_CHUNK, data)),
    "root page": (ROOT.block, lambda data: parse_root(unseal(ROOT.key, Label.SEAL_PAGE, data))),
    "catalog page": (CATALOG_PAGE.block, lambda data: open_page(CATALOG.page, data)),
    "secret of a private put": (
        seal_secret(KEYS, CLAIMS[0], seed("secret")),
        lambda data: open_secret(KEYS, CLAIMS[0], bytes(data)),
    ),
    "open keystore": (OpenKeystore(ENTROPY).encode(), open_keystore),
    "sealed keystore": (SEALED_KEYSTORE.encode(), open_keystore),
    "cap": (format_cap(Cap(IDS[0], seed("key"))).encode(), lambda data: parse_cap(text(data))),
    "card": (format_card(CARD).encode(), lambda data: parse_card(text(data))),
    "invite": (format_invite(INVITE).encode(), lambda data: parse_invite(text(data))),
}


@pytest.mark.parametrize("name", GENUINE)
def test_nothing_flipped_is_another_value(name: str) -> None:
    """Each bit of what is small, one bit of each byte of the rest."""
    data, read = GENUINE[name]
    genuine = read(data)
    for place in range(0, 8 * len(data), 1 if len(data) <= SMALL else 9):
        changed = bytearray(data)
        changed[place // 8] ^= 1 << place % 8
        with suppress(CapsaError):
            assert read(changed) == genuine
            assert changed.isascii() and changed.lower() == data, "only text in capitals may pass for the same"
