"""Learn from rclone's log why a request has failed, or why rclone has exited.

rclone's responses name no cause, and it answers 404 to many errors that have nothing to do with a missing file.
Its log has the cause, but also tokens and signed URLs. So only redacted text from it becomes part of an error.
"""

from __future__ import annotations

import asyncio
import re
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import msgspec

from capsa.core.text.redaction import redact_message
from capsa.errors import CapsaError, NoSpaceError
from capsa.stores.bucket.base import WAIT_HINT, BucketError, BucketRefusedError, ThrottledError, copy_error
from capsa.stores.targets.directory import OutOfReachError

NOT_FOUND: Final = "object not found"
"""The cause that rclone logs if the service has said that there is no such file."""
CHECK_HINT: Final = "To test the remote, copy a large file to it and back with 'rclone copy -v'."
_START_HINT: Final = "If the remote's configuration is wrong, 'rclone lsd REMOTE:' shows rclone's whole message."
_LAST_MESSAGES: Final = 3
_FAILED_REQUEST: Final = re.compile(
    r"(?:(GET|HEAD|Post|Delete) request (?:rcat |remove )?error|list failed): |(?=Get request open|Didn't finish)"
)
"""How a message on a failed request begins. The rest is the cause, and the method is GET unless the group has one."""

_SKIPPED_ENTRIES: Final = re.compile(r"failed to (open directory|get info about directory entry) ")
"""How a message begins if rclone's local backend leaves files out of a listing, which it still reports as a success."""
_UNDECRYPTABLE: Final = re.compile(
    r"failed to authenticate decrypted block|truncated block header|too short to be encrypted"
    r"|^(Get request open error|Didn't finish writing GET request \([^)]*\)): unexpected EOF$"
)
"""Matches the causes that a crypt remote gives for the end of a truncated file. rclone 1.60 only reports an EOF."""
_FULL: Final = re.compile(
    r"insufficient[ _]?(storage|space)|storageQuotaExceeded|quotaLimitReached|storage_(limit|cap)_exceeded"
    r"|no space left|not enough space|disk quota exceeded",
    re.IGNORECASE,
)
_CAUSES: Final[dict[str, CapsaError]] = {
    r"decrypt configuration|password.command": BucketRefusedError(
        "rclone's configuration is encrypted, and its password is missing or wrong.",
        "rclone cannot ask for it here. Set RCLONE_PASSWORD_COMMAND or RCLONE_CONFIG_PASS, also for a running node.",
    ),
    r"didn't find section in config|config name contains invalid": BucketRefusedError(
        "rclone's configuration has no remote of this name.",
        "Create it with 'rclone config', as the user who runs capsa. 'rclone listremotes' shows the names.",
    ),
    r"failed to load config file": BucketRefusedError(
        "rclone cannot read its configuration file.", "'rclone listremotes' shows what is wrong with it."
    ),
    r"is it obscured": BucketRefusedError(
        "A password in rclone's configuration is not in rclone's obscured form.", "Enter it again with 'rclone config'."
    ),
    r"unknown (flag|command)": BucketRefusedError(
        "This version of rclone lacks an option that capsa needs.", "Install rclone 1.60 or later."
    ),
    r"limit to single files": BucketRefusedError("The path on the remote is a file.", "Name a folder."),
    r"x509: |knownhosts: ": BucketRefusedError(
        "rclone does not trust the certificate or the host key of the remote's server.",
        "'rclone lsd REMOTE:' shows what is wrong with it.",
    ),
    # This precedes the login, because rclone also advises a new login if it cannot reach the service to renew a token.
    r"dial tcp|no such host|network is unreachable": OutOfReachError(
        "The target is out of reach: rclone cannot connect to its server."
    ),
    r"rate ?limit ?exceeded|too[ _]many[ _](requests|write)|activityLimitReached|downloadQuotaExceeded": ThrottledError(
        "The remote's service limits the rate of requests or transfers.", "Try again later. A running node does so."
    ),
    r"401 Unauthorized|error 401\b|invalid_grant|config reconnect|(expired|invalid)_access_token"
    r"|InvalidAuthenticationToken|unable to authenticate": BucketRefusedError(
        "The remote refuses rclone's login, which may have expired.",
        "Correct the password with 'rclone config', or log in to a cloud drive with 'rclone config reconnect REMOTE:'.",
    ),
    r"403 Forbidden|(error|status ?code:) 403\b"
    r"|permission denied|access ?denied|read-only file system": BucketRefusedError(
        "The remote denies access to the target's files.", "The account must be allowed to read, write and delete them."
    ),
    r"413 (Request Entity|Payload|Content) Too Large": BucketRefusedError(
        "The remote's server refuses files of the size that capsa writes.", "Raise the server's limit for uploads."
    ),
    # The server's drive has already repeated the read, and would take as long to fail again.
    r"^Didn't finish writing GET.*(input/output error|SSH_FX_FAILURE)": BucketRefusedError(
        "The remote's server cannot read a file.", "Check its disks."
    ),
    r"Internal Server Error|Bad Gateway|Service Unavailable|Gateway Time-?out|error 50\d\b": BucketError(
        "The remote's service is busy or down.", WAIT_HINT
    ),
    r"\bEOF\b|connection (reset|lost)|broken pipe|closed (network|idle) connection|i/o timeout": BucketError(
        "rclone has lost its connection to the remote's server.", WAIT_HINT
    ),
}
"""The error for each pattern in a logged cause. The first pattern that matches decides."""


def explain(cause: str, *, is_upload: bool = False) -> CapsaError | None:
    """Return the error for a cause that rclone has logged; None if the cause is not a known one."""
    if is_upload and _FULL.search(cause):
        return NoSpaceError("The target is full.", "Free some space on the remote, and empty the service's trash.")
    return next((copy_error(error) for sign, error in _CAUSES.items() if re.search(sign, cause, re.IGNORECASE)), None)


def is_undecryptable(cause: str) -> bool:
    """Whether the logged cause of a failed download may be that a crypt remote cannot decrypt the file."""
    return bool(_UNDECRYPTABLE.search(cause))


def unknown_error(sentence: str, cause: str, hint: str = CHECK_HINT) -> BucketError:
    """Return the error for a cause that `explain` does not know. It quotes the cause, without secrets."""
    quoted = redact_message(cause).rstrip(". ")
    return BucketError(f"{sentence}: {quoted}." if quoted else f"{sentence}.", hint)


class _Line(msgspec.Struct):
    """A line as `--use-json-log` writes it."""

    msg: str
    level: str = ""
    object: str = ""
    """The path of the file or folder that the message is about."""


class RcloneLog:
    """Parses an rclone process's log, and tells each failed request the cause that rclone has logged for it."""

    def __init__(self) -> None:
        self._watchers: dict[asyncio.Future[str], tuple[str, str]] = {}
        self._last_messages = deque[str](maxlen=_LAST_MESSAGES)

    def add_line(self, data: bytes) -> None:
        """Parse one line of rclone's stderr, and pass the cause of a failure to the request that waits for it."""
        try:
            line = msgspec.json.decode(data, type=_Line)
        # rclone's first lines, and the fatal errors of older versions, are plain text.
        except ValueError, RecursionError:
            line = _Line(data.decode(errors="replace"), "debug" if b" DEBUG : " in data else "")
        if failed := _FAILED_REQUEST.match(line.msg):
            request = (failed[1] or "GET").upper(), line.object
            for cause, (method, path) in self._watchers.items():
                if (method, path.strip("/")) == request and not cause.done():
                    cause.set_result(line.msg[failed.end() :])
        elif _SKIPPED_ENTRIES.match(line.msg):
            # The message may name a subfolder, or an encrypted name, so it counts for every running listing.
            for cause, (_, path) in self._watchers.items():
                if path.endswith("/") and not cause.done():
                    cause.set_result(line.msg)
        elif line.level not in ("debug", "info") and not line.object:
            self._last_messages.append(line.msg)

    @contextmanager
    def watch(self, method: str, path: str) -> Iterator[asyncio.Future[str]]:
        """Yield a future for the next cause that is logged for a request with this method and path."""
        cause: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self._watchers[cause] = method, path
        try:
            yield cause
        finally:
            del self._watchers[cause]

    def explain_exit(self) -> CapsaError:
        """Return the error for a process that has exited by itself."""
        last = self._last_messages[-1] if self._last_messages else ""
        return explain("\n".join(self._last_messages)) or unknown_error(
            "rclone has stopped unexpectedly", last, _START_HINT
        )
