"""The location of a target on an SFTP server: `sftp://[USER@]HOST[:PORT]/PATH`."""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct

from capsa.core.targets.layout import FOLDER
from capsa.errors import UsageError

SCHEME: Final = "sftp://"
_HOME: Final = "~"
_LENGTH_MAX: Final = 1000
# ssh puts the user and the host into the shell commands of its configuration, such as ProxyCommand. So neither may
# contain a character that is special to a shell, or begin like an option.
_USER: Final = re.compile(r"\w[\w.@+-]*")
_SERVER: Final = re.compile(
    r"(?:(?P<name>\w[\w.-]*)|\[(?P<ipv6>[0-9a-fA-F]*:[0-9a-fA-F:.]+(?:%[\w.-]+)?)\])(?::(?P<port>\d{1,5}))?", re.ASCII
)


class SftpLocation(Struct, frozen=True):
    """A folder on an SFTP server. `str` returns its canonical URL."""

    user: str
    """The account on the server; empty if ssh's configuration decides."""
    host: str
    """A host name, an alias in ssh's configuration, or an IP address without brackets."""
    port: int | None
    """The server's SSH port; None if ssh's configuration decides."""
    path: str
    """The folder as the server is asked for it. It begins with `/`, or with `.` for the account's home folder."""

    def __str__(self) -> str:
        user = f"{self.user}@" if self.user else ""
        host = f"[{self.host}]" if ":" in self.host else self.host
        port = f":{self.port}" if self.port else ""
        path = self.path if self.path.startswith("/") else f"/{_HOME}{self.path[1:]}"
        return f"{SCHEME}{user}{host}{port}{path}"


def parse_sftp_location(text: str) -> SftpLocation:
    """Parse an SFTP URL. Its path is not percent-decoded, and `/~` stands for the account's home directory.

    A path that ends in `capsa-target` stands for its parent folder. Raises `UsageError`, which repeats no part of the
    text, because a mistyped URL may contain a password anywhere.
    """
    if text[: len(SCHEME)].lower() != SCHEME:
        raise _invalid(f"does not begin with {SCHEME}")
    if len(text) > _LENGTH_MAX or not text.isprintable():
        raise _invalid("is too long, or contains a control character")
    authority, slash, path = text[len(SCHEME) :].partition("/")
    user, at, server = authority.rpartition("@")
    may_have_slash_in_password = not at and ":" in server.rpartition("]")[2] and "@" in path
    if ":" in user or may_have_slash_in_password:
        raise UsageError(
            "An SFTP location must not contain a password.",
            f"Write it as {SCHEME}USER@HOST/PATH, and log in with an SSH key.",
        )
    if at and not _USER.fullmatch(user):
        raise _invalid("has an invalid user name", "An unusual user name can be set in ~/.ssh/config instead.")
    if not (found := _SERVER.fullmatch(server)):
        raise _invalid("has an invalid host or port")
    port = int(found["port"]) if found["port"] else None
    if port is not None and not 0 < port < 1 << 16:
        raise _invalid("has an invalid port")
    if not slash:
        raise _invalid("names no folder")
    return SftpLocation(user, found["name"] or found["ipv6"], port, _parse_path(path))


def _parse_path(path: str) -> str:
    names = [name for name in path.split("/") if name not in ("", ".")]
    if ".." in names:
        raise _invalid("has '..' in its path")
    while names[-1:] == [FOLDER]:
        names.pop()
    return "/".join([".", *names[1:]]) if names[:1] == [_HOME] else "/" + "/".join(names)


def _invalid(fault: str, hint: str = "") -> UsageError:
    forms = f"Write it as {SCHEME}USER@HOST/PATH or {SCHEME}USER@HOST:PORT/PATH. In PATH, ~ is the login folder."
    return UsageError(f"The SFTP location {fault}.", hint or forms)
