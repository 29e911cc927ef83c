"""Decide which kind of target somebody means by the text that they have typed.

Other programs write remote locations in ways that are also valid relative paths. Taking such a text for a folder would
leave the backup on this computer. No error repeats the text, because it may contain a password.
"""

from __future__ import annotations

import re
from typing import Final

from capsa.core.target_kinds import FOLDER_KIND, FORMS, KINDS, RCLONE_KIND, S3_KIND, SFTP_KIND, TargetKind
from capsa.errors import UsageError

_COLON_IN_FIRST_NAME: Final = re.compile(r"(?![A-Za-z]:)[^/\\]*:")
_SSH: Final = re.compile(r"(sftp|ssh|scp):|[^/\\:]+@[^/\\]+:", re.IGNORECASE)
"""A location as restic (`sftp:user@host:path`), Borg (`ssh://host/path`) or scp (`user@host:path`) write it."""
_SERVICE: Final = re.compile(r"[a-z][a-z0-9+.-]+://|(rest|s3|b2|gs|azure|swift):", re.IGNORECASE)
"""A URL, or a repository as restic writes it."""
_SSH_HINT: Final = f"For a server with SSH, write {SFTP_KIND.form}, without a password."


def looks_remote(text: str) -> bool:
    """Whether a text has a colon before its first slash, which is how scp and rclone tell a location from a path."""
    return _COLON_IN_FIRST_NAME.match(text.strip()) is not None


def read_typed_place(text: str) -> tuple[TargetKind, str]:
    """Classify a backup location that the user typed, such as a folder or bucket; return its kind and the location.

    Unless it is a folder, the returned location begins with the kind's prefix, such as `s3://`. Raises `UsageError` if
    the text is a location in the notation of another program.
    """
    bare = text.strip()
    for kind in KINDS:
        if kind.prefix and bare[: len(kind.prefix)].lower() == kind.prefix:
            return kind, kind.prefix + bare[len(kind.prefix) :]
    if _SSH.match(bare):
        raise UsageError("capsa does not use this notation for a server.", _SSH_HINT)
    if _SERVICE.match(bare):
        raise not_a_target()
    return FOLDER_KIND, text


def not_a_target() -> UsageError:
    """Return the error for a text that is no location of any kind."""
    return UsageError(
        f"A target is {FORMS}.",
        "Mount a share first, and give its folder. For another service, create a remote with 'rclone config'.",
    )


def missing_prefix() -> UsageError:
    """Return the error for a target location such as `host:path`, which names neither a protocol nor a local folder."""
    return UsageError(
        "This is not an existing folder, and does not say which kind of remote location it is.",
        f"Write {SFTP_KIND.form} for a server with SSH, {RCLONE_KIND.form} for a remote of rclone, "
        f"or {S3_KIND.form} for a bucket.",
    )


def default_name(kind: TargetKind, location: str) -> str:
    """Return the name for a new target at a location that is not a path: its last folder, or else its server."""
    server, _, path = location.removeprefix(kind.prefix).partition("/" if kind.prefix.endswith("//") else ":")
    return next((name for name in reversed(path.split("/")) if name not in ("", "~")), server.rpartition("@")[2])
