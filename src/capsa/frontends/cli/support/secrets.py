"""The final check that a support bundle contains none of the data directory's secrets."""

from __future__ import annotations

import os
from base64 import b32encode, b64encode, urlsafe_b64encode
from collections.abc import Callable, Iterable
from typing import Final

from capsa.api.home.folder import DataDirectory
from capsa.api.home.recovery_phrase import phrase_of
from capsa.api.home.settings import settings_or_defaults
from capsa.api.keystore.unlock import VARIABLE
from capsa.api.view.access_keys import AccessKeys
from capsa.api.web.endpoint import read_token
from capsa.core.ids import from_base32
from capsa.core.keystore.key_file import OpenKeystore
from capsa.errors import CapsaError
from capsa.suppression import suppress_and_log

_LENGTH_MIN: Final = 6
"""The minimum length of a secret to search for. Shorter strings occur in any file by chance."""


def secrets_of(home: DataDirectory) -> list[bytes]:
    """Return the data directory's secrets that are readable without the passphrase, in all their usual encodings."""
    found: list[bytes] = []
    for read in (
        home.secret,
        lambda: from_base32((home.root / "keys" / "device").read_text("ascii")),
        lambda: _entropy(home),
    ):
        found += _forms(_read(read))
    if phrase := _read(lambda: phrase_of(_entropy(home)).encode()):
        found.append(phrase)
    found += _forms(_read(lambda: read_token(home.root).encode()))
    with suppress_and_log(CapsaError, reason="The secrets in a damaged file of access keys cannot be searched for."):
        found += [key.secret.encode() for key in AccessKeys(home.root).all()]
    settings = settings_or_defaults(home.root)
    found += [url.encode() for url in (settings.ntfy_url, settings.healthcheck_url) if url]
    found += _forms(os.environ.get(VARIABLE, "").encode())
    return [each for each in found if len(each) >= _LENGTH_MIN]


def has_secret(data: bytes, secrets: Iterable[bytes]) -> bool:
    """Whether the data contains any of the secrets, ignoring case."""
    lowered = data.lower()
    return any(secret.lower() in lowered for secret in secrets)


def _entropy(home: DataDirectory) -> bytes:
    keystore = home.keystore()
    return keystore.entropy if isinstance(keystore, OpenKeystore) else b""


def _read(read: Callable[[], bytes]) -> bytes:
    with suppress_and_log(
        CapsaError, OSError, ValueError, reason="A secret in a missing or damaged file cannot be searched for."
    ):
        return read()
    return b""


def _forms(secret: bytes) -> list[bytes]:
    encoded = (b32encode(secret), b64encode(secret), urlsafe_b64encode(secret))
    return [secret, secret.hex().encode(), *(each.rstrip(b"=") for each in encoded)] if secret else []
