"""One tree of errors.

Each class has a `kind`, a word that crosses the wire and appears in `--json`, and says whether trying
again can help. A message is one sentence that says what happened; a hint says what to do about it.
"""

from __future__ import annotations

import errno
import os
import re
import sys
from typing import ClassVar, Final

from capsa.advice import Advice, Hint

_ARMOURED: Final = re.compile(r"capsa\W{1,4}(cap|card|invite)\W{0,4}:\W{0,4}[a-z0-9]{4}(?:\S*[a-z0-9])?", re.IGNORECASE)
_BARE: Final = re.compile(r"(?<![a-z0-9])(?=[a-z]*[2-7][2-7]*[a-z])[a-z2-7]{60,}(?![a-z0-9])", re.IGNORECASE)
"""Armoured text without its beginning. Ids are shorter, hexadecimal checksums have other digits, too, and long names
rarely have any."""
_NOUNS: Final = {"cap": "(a cap)", "card": "(a contact card)", "invite": "(an invite)"}


class CapsaError(Exception):
    """The base of all errors that capsa raises."""

    kind: ClassVar[str] = "failed"
    retryable: ClassVar[bool] = False

    def __init__(self, message: str, hint: Hint = "") -> None:
        message = without_secrets(message)
        super().__init__(message)
        self.message = message
        self.advice = Advice.of(hint).edited(without_secrets)
        """What to do about the error, for all frontends."""

    @property
    def hint(self) -> str:
        """What to do about the error, as a terminal shows it; empty if there is no advice."""
        return self.advice.text

    @hint.setter
    def hint(self, hint: Hint) -> None:
        self.advice = Advice.of(hint).edited(without_secrets)


def without_secrets(text: str) -> str:
    """Return the text with a noun in place of each cap, card and invite: an error repeats what was typed."""
    return _BARE.sub("(a secret)", _ARMOURED.sub(lambda found: _NOUNS[found[1].lower()], text))


class UsageError(CapsaError):
    """The user's input cannot be understood."""

    kind = "usage"


class NotFoundError(CapsaError):
    """It does not exist, or no node that was asked has it."""

    kind = "not_found"


class IntegrityError(CapsaError):
    """Bytes are not what their name, tag or signature says."""

    kind = "integrity"


class FormatError(IntegrityError):
    """Bytes that do not follow the format: too long, of unknown type, or not canonical."""

    kind = "format"


class SignatureError(IntegrityError):
    """A signature does not hold, or its signer had no right to make it."""

    kind = "signature"


class UnreachableError(CapsaError):
    """Not enough peers could be reached."""

    kind = "unreachable"
    retryable = True


class DeadlineError(UnreachableError):
    """The peer did not answer in time."""

    kind = "deadline"


class LostConnectionError(UnreachableError):
    """The connection ended before the answer came."""

    kind = "lost"


class IncompleteError(UnreachableError):
    """The newest list of files from another computer of the owner cannot be read; `devices` are the ids of those."""

    kind = "incomplete"
    devices: tuple[str, ...] = ()


class IncompleteWarning(UserWarning):
    """A result was returned that may be incomplete or out of date, for the reason of an `IncompleteError`."""


class RefusedError(CapsaError):
    """It exists already, is retained, or is not permitted."""

    kind = "refused"


class SurpriseError(RefusedError):
    """A key does not hold what its writer expects."""

    def __init__(self, key: str) -> None:
        super().__init__(f"{key} is not as you expect.", "Look at it again.")


class NotMemberError(RefusedError):
    """The other side could not prove that it belongs to the network."""

    kind = "not_member"


class NoSpaceError(CapsaError):
    """The disk, or what it may hold for others, is full."""

    kind = "no_space"


class ChangedError(CapsaError):
    """A file changed while it was read."""

    kind = "changed"
    retryable = True


class DiskError(CapsaError):
    """The disk failed; nothing more is written to it."""

    kind = "disk"


class OverstrainedError(DiskError):
    """The disk cannot be read or written just now, for want of descriptors or memory; it is not at fault."""

    kind = "overstrained"
    retryable = True


class LockedError(CapsaError):
    """The keys are locked."""

    kind = "locked"


class HomeError(CapsaError):
    """The home is absent, in use, or of a newer version."""

    kind = "home"


class HomeInUseError(HomeError):
    """Another process holds the home."""

    kind = "home_in_use"
    retryable = True


class ProtocolError(CapsaError):
    """The *other side* broke the protocol; its session ends."""

    kind = "protocol"


class UnknownKindError(CapsaError):
    """The other side does not know this kind of message."""

    kind = "unknown_kind"


class BusyError(CapsaError):
    """The other side is at its bounds for now."""

    kind = "busy"
    retryable = True


def _tree(root: type[CapsaError]) -> dict[str, type[CapsaError]]:
    """Return the classes of errors by kind, without private ones, which inherit theirs and never cross the wire."""
    found = {root.kind: root} if "kind" in vars(root) else {}
    for child in root.__subclasses__():
        found |= _tree(child)
    return found


def from_wire(kind: str, message: str, hint: Hint = "") -> CapsaError:
    """Return the error that a peer named; a plain `CapsaError` for a kind that this version does not know."""
    return _tree(CapsaError).get(kind, CapsaError)(message, hint)


_OS_ERRORS: dict[int, type[CapsaError]] = {
    errno.ENOSPC: NoSpaceError,
    errno.EDQUOT: NoSpaceError,
    errno.ENOENT: NotFoundError,
    errno.ENOTDIR: NotFoundError,
    errno.EEXIST: RefusedError,
    errno.EACCES: RefusedError,
    errno.EPERM: RefusedError,
    errno.EROFS: RefusedError,
    errno.EISDIR: RefusedError,
    errno.ELOOP: RefusedError,
    errno.EFBIG: RefusedError,
    errno.ENAMETOOLONG: UsageError,
}


def from_os_error(error: OSError, what: str, hint: Hint = "") -> CapsaError:
    """Return an error of the operating system as one of ours; `what` begins the sentence ("/x/y cannot be read")."""
    kind = _OS_ERRORS.get(error.errno or 0, CapsaError)
    return kind(f"{what}: {reason_of(error)}.", hint)


def reason_of(error: OSError) -> str:
    """Return why a file or folder could not be used, without a full stop, and with advice where macOS may be the cause.

    The advice is a part of the reason, because the failure of a scheduled backup is shown without its hint.
    """
    reason = error.strerror or type(error).__name__
    if error.errno == errno.EPERM and sys.platform.startswith("darwin"):  # ordinary permissions give EACCES
        program = os.path.realpath(sys.executable)
        reason += f" (if macOS protects it, give Full Disk Access to your terminal, or for a service to {program})"
    elif error.errno == errno.EDEADLK and sys.platform.startswith("darwin"):  # a service may not download by reading
        reason = "It is only in the cloud (in Finder, choose Download Now or Keep Downloaded)"
    return reason


def leading(group: BaseExceptionGroup[BaseException]) -> BaseException:
    """Return the most telling error of a group of failed tasks: a `CapsaError` if there is one."""
    leaves: list[BaseException] = []
    for error in group.exceptions:
        leaves.append(leading(error) if isinstance(error, BaseExceptionGroup) else error)
    return next((leaf for leaf in leaves if isinstance(leaf, CapsaError)), leaves[0])
