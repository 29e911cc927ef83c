"""Read the address of a bucket, and its credentials. No error repeats a part that may be a secret."""

from __future__ import annotations

import os
import re
import unicodedata
from ipaddress import ip_address
from typing import Final

from capsa.advice import advise
from capsa.core.bucket.credential_files import FORM_HINT, SUBJECT, find_access_key
from capsa.core.targets.typed_places import foreign_bucket
from capsa.core.text.charsets import decode_text
from capsa.errors import UsageError, reason_of
from capsa.platform.files import open_file
from capsa.stores.bucket.base import Credentials

CREDENTIALS_SIZE_MAX: Final = 64 * 1024
_AUTHORITIES_SIZE_MAX: Final = 4 * 1024 * 1024
_PREFIX_SIZE_MAX: Final = 900
"""The maximum length of a bucket prefix, in bytes. S3 allows 1,024 bytes for a whole object key."""
_STORE: Final = re.compile(r"(?i:s3)://(\w[\w.-]{0,254})(/.*)?", re.ASCII)
_ENDPOINT: Final = re.compile(
    r"((?i:https?))://(([\w.-]{1,253}|\[[\da-fA-F:.]+\])(?::(\d{1,5}))?(?:/[\w.~-]+)*)/*", re.ASCII
)


def check_store(text: str, option_prefix: str = "--store-") -> str:
    """Validate and normalise an `s3://BUCKET/PREFIX` address.

    Raises `UsageError`, whose advice names the options that begin with `option_prefix`.
    """
    if not (match := _STORE.fullmatch(text.strip())):
        raise foreign_bucket(text, option_prefix)
    parts = [part for part in unicodedata.normalize("NFC", match[2] or "").split("/") if part]
    prefix = "/".join(parts)
    if {".", ".."} & {*parts} or not re.fullmatch(r"[\w ./=-]*", prefix) or len(prefix.encode()) > _PREFIX_SIZE_MAX:
        raise UsageError(
            "The store's prefix cannot be used.", f"Use up to {_PREFIX_SIZE_MAX} letters, digits, '-', '_' and '/'."
        )
    return "/".join((f"s3://{match[1]}", *parts))


def check_endpoint(text: str) -> str:
    """Validate and normalise an S3 endpoint URL. An empty string means Amazon S3. Raises `UsageError`."""
    if not text:
        return ""
    if not (match := _ENDPOINT.fullmatch(text.strip())) or not _is_host(match[3]) or not 0 < int(match[4] or 1) < 2**16:
        raise UsageError(
            "The store's endpoint is not an address like https://s3.example.net.",
            "Begin it with https:// or http://, and leave out keys and the bucket.",
        )
    return f"{match[1].lower()}://{match[2]}"


def _is_host(host: str) -> bool:
    """Whether the text is a valid host name or IP address, which the obstore library does not check."""
    if re.fullmatch(r"([\w-]+\.)*[A-Za-z_][\w-]*\.?", host):
        return True
    try:
        return ip_address(host.strip("[]")).version == (6 if host.startswith("[") else 4)
    except ValueError:
        return False


def check_region(text: str) -> str:
    """Return the name of a region, which may be empty; raises `UsageError`."""
    if not re.fullmatch(r"[\w-]{0,63}", text.strip(), re.ASCII):
        raise UsageError("The store's region is not a name like eu-central-1.")
    return text.strip()


def parse_credentials(data: bytes) -> Credentials:
    """Read a credentials file in any form that `find_access_key` knows; raises `UsageError`."""
    if len(data) > CREDENTIALS_SIZE_MAX:
        raise UsageError(f"{SUBJECT} is too long.", FORM_HINT)
    return Credentials(**find_access_key(decode_text(data, SUBJECT)))


def region_of(setting: str | None) -> str:
    """Return the region of the settings, else that of the environment, else an empty one; raises `UsageError`."""
    return check_region(setting or os.getenv("AWS_REGION") or os.getenv("AWS_DEFAULT_REGION") or "")


def read_authorities(path: str | None) -> bytes:
    """Return the certificates to trust besides the system's; raises `UsageError`."""
    return _read(path, "The file of tls_authorities", _AUTHORITIES_SIZE_MAX) if path else b""


def read_credentials(path: str) -> Credentials:
    """Read S3 credentials from a file, or from the environment if the path is empty. Raises `UsageError`."""
    if path:
        return parse_credentials(_read(path, SUBJECT, CREDENTIALS_SIZE_MAX + 1))
    key_id, secret = (os.environ.get(name, "").strip() for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))
    if not (key_id and secret):
        raise UsageError(
            "The bucket's credentials are missing.",
            advise(
                "Name a file with `capsa up --store-credentials FILE`, or set AWS_ACCESS_KEY_ID and "
                "AWS_SECRET_ACCESS_KEY.",
                web="Name the file with the access key.",
            ),
        )
    return Credentials(key_id, secret, os.environ.get("AWS_SESSION_TOKEN", "").strip())


def _read(path: str, what: str, size_max: int) -> bytes:
    try:
        # A plain `open` of a FIFO would wait for a writer.
        with open(path, "rb", opener=lambda name, _: open_file(name)) as file:
            return file.read(size_max) or b""
    except OSError as error:
        # The message omits the path, because the user may have typed a secret instead of a path.
        raise UsageError(f"{what} cannot be read: {reason_of(error)}.", "Check its path.") from None
