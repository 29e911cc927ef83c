"""The hierarchy of capsa's exceptions.

Each class has a `kind`, an identifier that is sent to peers and appears in `--json` output, and `retryable`, which says
whether trying again can help. An error's message is one sentence that says what happened; its hint says what to do
about it.
"""

from __future__ import annotations

import errno
import os
import re
import sys
from typing import Any, ClassVar, Final

from capsa.advice import Advice, Hint

_ARMOURED: Final = re.compile(r"capsa\W{1,4}(cap|card|invite)\W{0,4}:\W{0,4}[a-z0-9]{4}(?:\S*[a-z0-9])?", re.IGNORECASE)
_BARE: Final = re.compile(r"(?<![a-z0-9])(?=[a-z]*[2-7][2-7]*[a-z])[a-z2-7]{60,}(?![a-z0-9])", re.IGNORECASE)
"""Matches a cap, contact card or invite whose prefix is missing, so that it can be redacted.

Other long words do not match: ids are shorter, hexadecimal checksums contain other digits, and names rarely contain
digits.
"""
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

    def __reduce__(self) -> tuple[Any, ...]:
        # By default, unpickling calls the class with the message, but many subclasses take other arguments. A pool of
        # `multiprocessing` waits for ever if it cannot unpickle a worker's error.
        return _blank_error, (type(self), self.args), vars(self)


def _blank_error(kind: type[CapsaError], args: tuple[Any, ...]) -> CapsaError:
    return kind.__new__(kind, *args)


def without_secrets(text: str) -> str:
    """Redact all caps, contact cards and invites in a text, because error messages may quote the user's input."""
    return _BARE.sub("(a secret)", _ARMOURED.sub(lambda found: _NOUNS[found[1].lower()], text))


class UsageError(CapsaError):
    """The user's input cannot be understood."""

    kind = "usage"


class WrongTypeError(UsageError, TypeError):
    """A program has passed a value of the wrong type. This is also a `TypeError`."""


class NotFoundError(CapsaError):
    """The requested file or other object does not exist, or no node that was asked has it."""

    kind = "not_found"


class IntegrityError(CapsaError):
    """Data does not match its hash, authentication tag or signature."""

    kind = "integrity"


class FormatError(IntegrityError):
    """Data is malformed: it is too long, of an unknown type, or not canonically encoded."""

    kind = "format"


class SignatureError(IntegrityError):
    """A signature is invalid, or its signer was not authorised."""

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
    """The newest catalog of another of the owner's computers cannot be read, or a recovery or backup lacks data."""

    kind = "incomplete"
    devices: tuple[str, ...] = ()
    """The device ids of the computers whose catalogs cannot be read."""


class PartialResultError(IncompleteError):
    """A change, backup or restore was carried out, but lacks something or may do so. Do not repeat it blindly."""

    retryable = False


class NoQuorumError(UnreachableError):
    """A majority of the owner's hosts is required, and does not answer.

    A failed write may still take effect, but only before the next change that succeeds.
    """

    kind = "no_quorum"


class IncompleteWarning(UserWarning):
    """A result may be incomplete or out of date, because the newest catalog of another computer cannot be read."""


class RefusedError(CapsaError):
    """An operation was refused: the file already exists or is under retention, or permission is missing."""

    kind = "refused"


class SurpriseError(RefusedError):
    """A conditional write failed, because the path does not hold the version that the writer expected."""

    def __init__(self, key: str) -> None:
        super().__init__(f"{key} is not as you expect.", "Look at it again.")


class NotMemberError(RefusedError):
    """The other side could not prove that it belongs to the network."""

    kind = "not_member"


class NoSpaceError(CapsaError):
    """The disk is full, or its quota for other members' data is used up."""

    kind = "no_space"


class ChangedError(CapsaError):
    """A file changed while it was read."""

    kind = "changed"
    retryable = True


class DiskError(CapsaError):
    """The disk failed; nothing more is written to it."""

    kind = "disk"


class OverstrainedError(DiskError):
    """A healthy disk cannot be used at the moment, because the process lacks file descriptors or memory."""

    kind = "overstrained"
    retryable = True


class LockedError(CapsaError):
    """The keys are locked."""

    kind = "locked"


class HomeError(CapsaError):
    """The data directory is missing, is in use, or was written by a newer version of capsa."""

    kind = "home"


class HomeInUseError(HomeError):
    """Another process has locked the data directory."""

    kind = "home_in_use"
    retryable = True


class ProtocolError(CapsaError):
    """The *other side* broke the protocol; its session ends."""

    kind = "protocol"


class UnknownKindError(CapsaError):
    """The other side does not know this kind of message."""

    kind = "unknown_kind"


class BusyError(CapsaError):
    """The other side has reached a limit on its load; try again later."""

    kind = "busy"
    retryable = True


class OutbidError(BusyError):
    """Another server has committed first, so this commit was not made, and must be decided again."""

    kind = "outbid"


def _tree(root: type[CapsaError]) -> dict[str, type[CapsaError]]:
    """Map each error kind to its class, for `root` and all its subclasses.

    Classes that inherit their kind are left out, because they are never sent to peers under their own name.
    """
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
    """Convert an `OSError` to the matching `CapsaError`. `what` begins the message, as in "/x/y cannot be read"."""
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
    """Pick the error to report from an exception group: the first `CapsaError`, or else the first error."""
    leaves: list[BaseException] = []
    for error in group.exceptions:
        leaves.append(leading(error) if isinstance(error, BaseExceptionGroup) else error)
    return next((leaf for leaf in leaves if isinstance(leaf, CapsaError)), leaves[0])
