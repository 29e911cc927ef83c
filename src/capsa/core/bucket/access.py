"""Read the address of a bucket, and its credentials. No error repeats the input: it may contain a secret."""

from __future__ import annotations

import re
import unicodedata
from dataclasses import dataclass
from typing import Final

from capsa.core.text.charsets import decode_text
from capsa.errors import UsageError

CREDENTIALS_SIZE_MAX: Final = 64 * 1024
_PREFIX_SIZE_MAX: Final = 900
"""Bytes: S3 allows 1,024 for a whole name."""
_STORE: Final = re.compile(r"(?i:s3)://(\w[\w.-]{0,254})(/.*)?", re.ASCII)
_ENDPOINT: Final = re.compile(
    r"((?i:https?))://((?:[\w.-]{1,253}|\[[\da-fA-F:.]+\])(?::(\d{1,5}))?(?:/[\w.~-]+)*)/*", re.ASCII
)
_LINE: Final = re.compile(r"""(?:(?:export|set)\s+)?([\w ]{1,40}+)\s*+[=:]\s*["'“”„‘’]?(\S*?)["'“”‘’]?(?:\s+[#;].*)?""")
_FIELDS: Final = {
    **dict.fromkeys(("accesskeyid", "accesskey", "keyid"), "key_id"),
    **dict.fromkeys(("secretaccesskey", "secretkey"), "secret"),
    "sessiontoken": "token",
}
_FORM: Final = "Write two lines: aws_access_key_id = ..., and aws_secret_access_key = ..."


@dataclass(frozen=True, slots=True, repr=False)
class Credentials:
    """An access key; temporary ones have a `token`. Raises `UsageError` for what no header can carry."""

    key_id: str
    secret: str
    token: str = ""

    def __post_init__(self) -> None:
        if not re.fullmatch(r"[!-~]*", self.key_id + self.secret + self.token):
            raise UsageError("The bucket's credentials contain spaces or special characters.", "Copy them again.")


def check_store(text: str) -> str:
    """Return `s3://BUCKET/PREFIX` in one spelling; raises `UsageError`."""
    if not (match := _STORE.fullmatch(text.strip())):
        raise UsageError(
            "The store is not an address like s3://BUCKET/PREFIX.", "The service's address belongs in --store-endpoint."
        )
    parts = [part for part in unicodedata.normalize("NFC", match[2] or "").split("/") if part]
    prefix = "/".join(parts)
    if {".", ".."} & {*parts} or not re.fullmatch(r"[\w ./=-]*", prefix) or len(prefix.encode()) > _PREFIX_SIZE_MAX:
        raise UsageError(
            "The store's prefix cannot be used.", f"Use up to {_PREFIX_SIZE_MAX} letters, digits, '-', '_' and '/'."
        )
    return "/".join((f"s3://{match[1]}", *parts))


def check_endpoint(text: str) -> str:
    """Return the URL of a service in one spelling; empty stands for Amazon's. Raises `UsageError`."""
    if not text:
        return ""
    if not (match := _ENDPOINT.fullmatch(text.strip())) or not 0 < int(match[3] or 1) < 2**16:
        raise UsageError(
            "The store's endpoint is not an address like https://s3.example.net.",
            "Begin it with https:// or http://, and leave out keys and the bucket.",
        )
    return f"{match[1].lower()}://{match[2]}"


def check_region(text: str) -> str:
    """Return the name of a region, which may be empty; raises `UsageError`."""
    if not re.fullmatch(r"[\w-]{0,63}", text.strip(), re.ASCII):
        raise UsageError("The store's region is not a name like eu-central-1.")
    return text.strip()


def parse_credentials(data: bytes, path: str) -> Credentials:
    """Read a file in the form of AWS, a shell, rclone or Garage; of several profiles, `default`. `UsageError`."""
    what = f"The bucket's credentials file {path}"
    if len(data) > CREDENTIALS_SIZE_MAX:
        raise UsageError(f"{what} is too long.", _FORM)
    profiles, profile = dict[str, dict[str, str]](), "default"
    for typed in decode_text(data, what, ascii_matters=True).splitlines():
        line = " ".join(typed.split())
        if line.startswith("["):
            profile = line[1:].partition("]")[0].strip().lower()
        elif (match := _LINE.fullmatch(line)) and (field := _FIELDS.get(re.sub("^aws|[_ ]", "", match[1].lower()))):
            profiles.setdefault(profile, {})[field] = match[2]
    if len(profiles) > 1 and "default" not in profiles:
        raise UsageError(f"{what} has several profiles, and none is [default].", "Give capsa a file of its own.")
    found = profiles.get("default") or next(iter(profiles.values()), {})
    for field, name in (("key_id", "aws_access_key_id"), ("secret", "aws_secret_access_key")):
        if not found.get(field):
            raise UsageError(f"{what} has no line '{name} = ...'.", _FORM)
    return Credentials(**found)
