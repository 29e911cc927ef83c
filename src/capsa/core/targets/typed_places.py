"""Decide which kind of target somebody means by the text that they have typed.

Other programs write remote locations in ways that are also valid relative paths. Taking such a text for a folder would
leave the backup on this computer. No error repeats the whole text, because it may contain a password.
"""

from __future__ import annotations

import re
from typing import Final

from capsa.advice import Advice, advise
from capsa.core.target_kinds import FOLDER_KIND, FORMS, KINDS, RCLONE_KIND, S3_KIND, SFTP_KIND, TargetKind
from capsa.core.targets.restic_location import advise_on_cloud, advise_on_folder, advise_on_server, translate_bucket
from capsa.errors import UsageError

_COLON_IN_FIRST_NAME: Final = re.compile(r"(?![A-Za-z]:)[^/\\]*:")
_SSH: Final = re.compile(r"(sftp|ssh|scp):|[^/\\:]+@[^/\\]+:", re.IGNORECASE)
"""A location as restic (`sftp:user@host:path`), Borg (`ssh://host/path`) or scp (`user@host:path`) write it."""
_SERVICE: Final = re.compile(r"[a-z][a-z0-9+.-]+://|(b2|gs|azure|swift):", re.IGNORECASE)
"""A URL, or a repository as restic writes it."""
_AMAZON: Final = "https://s3.REGION.amazonaws.com"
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
    if bare.lower().startswith("s3:"):
        raise foreign_bucket(bare, "--")
    if bare.lower().startswith("rest:"):
        raise UsageError("capsa cannot use restic's REST server, which stores only restic's repositories.", _SSH_HINT)
    if _SSH.match(bare):
        raise UsageError("capsa does not use this notation for a server.", advise_on_server(bare) or _SSH_HINT)
    if advice := advise_on_cloud(bare):
        raise UsageError("capsa reaches this service through rclone.", advice)
    if _SERVICE.match(bare):
        raise not_a_target()
    return FOLDER_KIND, text


def not_a_target() -> UsageError:
    """Return the error for a text that is no location of any kind."""
    return UsageError(
        f"A target is {FORMS}.",
        "Mount a share first, and give its folder. For another service, create a remote with 'rclone config'.",
    )


def foreign_bucket(text: str, option_prefix: str) -> UsageError:
    """Return the error for a text that is not a bucket's location, in a command whose options have this prefix."""
    if spelling := translate_bucket(text):
        return UsageError(f"A bucket's location is {S3_KIND.form}, without the server.", spelling.advise(option_prefix))
    return UsageError(
        f"This is not an address like {S3_KIND.form}.",
        advise(
            "The service's address belongs in {prefix}endpoint, and the keys in the file of {prefix}credentials.",
            web="The address of the service and the file with the access key have their own fields.",
            prefix=option_prefix,
        ),
    )


def check_is_no_server(location: str, option_prefix: str) -> None:
    """Raise `UsageError` if the bucket in a valid location is named like a server, as in `s3://s3.example.net/BUCKET`.

    Call this only for a new location without an endpoint, whose requests would go to Amazon S3.
    """
    if spelling := translate_bucket(location):
        amazon = advise(
            "If a bucket at Amazon really has this name, add {prefix}endpoint {url}.",
            web="If a bucket at Amazon really has this name, enter {url} as the address of its service.",
            prefix=option_prefix,
            url=_AMAZON,
        )
        raise UsageError(
            "The name after s3:// must be the bucket's, but this one looks like a server's.",
            amazon + spelling.advise(option_prefix),
        )


def advise_on_dotted_bucket(location: str) -> Advice:
    """Return advice for a bucket that Amazon S3 has refused, if its name could also be that of another server."""
    bucket = location.removeprefix(S3_KIND.prefix).partition("/")[0]
    spelling = translate_bucket(location.replace("//", "", 1)) if "." in bucket else None
    if spelling is None:
        return Advice()
    return f"capsa has looked for a bucket {bucket} at Amazon. Perhaps that is your server." + spelling.advise("--")


def missing_prefix(text: str) -> UsageError:
    """Return the error for a target location such as `host:path`, which names neither a protocol nor a local folder."""
    if advice := advise_on_folder(text):
        return UsageError("A folder's location is its path, without 'local:'.", advice)
    return UsageError(
        "This is not an existing folder, and does not say which kind of remote location it is.",
        f"Write {SFTP_KIND.form} for a server with SSH, {RCLONE_KIND.form} for a remote of rclone, "
        f"or {S3_KIND.form} for a bucket.",
    )


def default_name(kind: TargetKind, location: str) -> str:
    """Return the name for a new target at a location that is not a path: its last folder, or else its server."""
    server, _, path = location.removeprefix(kind.prefix).partition("/" if kind.prefix.endswith("//") else ":")
    return next((name for name in reversed(path.split("/")) if name not in ("", "~")), server.rpartition("@")[2])
