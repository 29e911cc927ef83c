"""Parse the location of a target that is reached through rclone: `rclone:REMOTE:PATH`."""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct

from capsa.core.target_kinds import RCLONE_KIND
from capsa.errors import UsageError

_LENGTH_MAX: Final = 1024
_REMOTE_NAME: Final = re.compile(r"(?![ -])[\w.+@ -]+(?<! )")
"""The names that `rclone config` accepts. rclone takes other text for a connection string, a path or an option."""
_HINT: Final = "Create a remote with 'rclone config', and write rclone:REMOTE:PATH with its name."


class RcloneLocation(Struct, frozen=True):
    """A folder on a remote. `str` gives the form in which it is stored and shown."""

    remote: str
    """The name of a remote in the user's rclone configuration."""
    path: str
    """The folder, which is empty for the remote's root. For some backends, a leading slash means another root."""

    def __str__(self) -> str:
        return f"{RCLONE_KIND.prefix}{self.remote}:{self.path}"


def parse_rclone_location(text: str) -> RcloneLocation:
    """Parse a location. Raises `UsageError`, which never repeats the text, because that may contain a secret."""
    if len(text) > _LENGTH_MAX or not text.isprintable():
        raise UsageError("The rclone location is too long, or contains characters that cannot be printed.", _HINT)
    remote, colon, path = text.removeprefix(RCLONE_KIND.prefix).partition(":")
    if "," in remote or (colon and not remote) or path.startswith("//"):
        raise UsageError(
            "An rclone location cannot be a connection string or a URL, because these may contain secrets.", _HINT
        )
    if not (text.startswith(RCLONE_KIND.prefix) and colon and _REMOTE_NAME.fullmatch(remote)):
        raise UsageError("An rclone location needs the name of a remote, followed by a colon.", _HINT)
    names = [name for name in path.split("/") if name not in ("", ".")]
    # On Windows, rclone turns backslashes into slashes, so such a location would mean another folder elsewhere.
    if ".." in names or "\\" in path:
        raise UsageError(
            "The path of an rclone location cannot contain '..' or a backslash.", "Write the whole path, with slashes."
        )
    return RcloneLocation(remote, ("/" if path.startswith("/") else "") + "/".join(names))
