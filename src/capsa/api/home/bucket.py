"""Find what it takes to reach the bucket of a home's store: credentials, region and certificates."""

from __future__ import annotations

import os

from capsa.api.home.settings import HomeSettings
from capsa.core.bucket.access import CREDENTIALS_SIZE_MAX, Credentials, check_region, parse_credentials
from capsa.errors import UsageError

_AUTHORITIES_SIZE_MAX = 4 * 1024 * 1024


def region_of(settings: HomeSettings) -> str:
    """Return the region of the settings, else that of the environment, else an empty one; raises `UsageError`."""
    return check_region(settings.store_region or os.getenv("AWS_REGION") or os.getenv("AWS_DEFAULT_REGION") or "")


def read_authorities(settings: HomeSettings) -> bytes:
    """Return the certificates to trust besides the system's; raises `UsageError`."""
    path = settings.tls_authorities
    return _read(path, "The file of tls_authorities", _AUTHORITIES_SIZE_MAX) if path else b""


def read_credentials(path: str) -> Credentials:
    """Return those in a file, or without a path those of the environment; raises `UsageError`."""
    if path:
        return parse_credentials(_read(path, "The bucket's credentials file", CREDENTIALS_SIZE_MAX + 1), path)
    key_id, secret = (os.environ.get(name, "").strip() for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))
    if not (key_id and secret):
        raise UsageError(
            "The bucket's credentials are missing.",
            "Name a file with 'capsa up --store-credentials', or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
        )
    return Credentials(key_id, secret)


def _read(path: str, what: str, size_max: int) -> bytes:
    try:
        # Without O_NONBLOCK, opening a FIFO would wait for a writer.
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
            return file.read(size_max) or b""
    except OSError as error:  # without the path: a secret may have been typed in its place
        raise UsageError(f"{what} cannot be read: {error.strerror}.", "Check its path.") from None
