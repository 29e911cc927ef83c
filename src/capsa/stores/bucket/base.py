"""The `Bucket` interface: the objects below one prefix. The simulated world implements it, too.

A call is one attempt, without a time limit; it may have happened though it failed or was cancelled. Names are relative
to the prefix. Errors reach other members, so they name neither the bucket nor its key.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from msgspec import Struct

from capsa.errors import CapsaError, OverstrainedError, UsageError

FOLDER: Final = "store/bucket"
"""What a home keeps of a store in a bucket. A capsa that knows no buckets does not look there."""
WAIT_HINT: Final = "Check the service and the network. A running node tries again by itself."


class BucketError(OverstrainedError):
    """The bucket cannot be used now. That says nothing about its objects."""


class BucketRefusedError(BucketError):
    """The same, and it is no use to ask again at once."""


class UnreadableError(BucketRefusedError):
    """The medium is there, but cannot deliver some bytes of the range that `Bucket.get` was asked for.

    This is a media error, such as a bad sector. Other ranges of the same object may be readable. A timeout, a refusal,
    an unplugged disk or an error of a service is never reported with this class.
    """

    def __init__(
        self, message: str = "The target has a file that cannot be read.", hint: str = "Its disk may be failing."
    ) -> None:
        super().__init__(message, hint)


def silence() -> BucketError:
    """Return the error for a time limit that has passed."""
    return BucketError("The bucket does not answer in time.", WAIT_HINT)


def fresh(error: CapsaError) -> CapsaError:
    """Return a copy of an error without its traceback, which keeps blocks in memory and grows with each `raise`."""
    return type(error)(error.message, error.advice)


@dataclass(frozen=True, slots=True, repr=False)
class Credentials:
    """An access key; temporary ones have a `token`. Raises `UsageError` for what no header can carry."""

    key_id: str
    secret: str
    token: str = ""

    def __post_init__(self) -> None:
        if not re.fullmatch(r"[!-~]*", self.key_id + self.secret + self.token):
            raise UsageError("The bucket's credentials contain spaces or special characters.", "Copy them again.")


class ObjectInfo(Struct, frozen=True):
    """An object's size in bytes, and an `etag` that changes with its content."""

    name: str
    size: int
    etag: str
    written_at: float = 0.0
    """Unix time, by the service's clock."""
    is_versioned: bool = False
    """Whether it has a version id, so that deleting it only hides it. A listing does not tell."""

    @property
    def stamp(self) -> str:
        """Return both in one."""
        return f"{self.size} {self.etag}"


class Bucket(Protocol):
    """All methods raise `BucketError`."""

    location: str
    """Tells this prefix from all others."""
    page_size: int
    billed_days_min: int
    """The minimum storage duration: an object that is deleted earlier is still billed for so many days."""

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        """Write an object whole or not at all, and return its etag; `NoSpaceError` at the quota."""
        ...

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        """Return a range that is not empty, as far as the object has it; None if the bucket has no such object.

        Where the object ends before `start`, its size and etag may be given as 0 and empty.
        Raises `UnreadableError` if a media error affects any byte of the range.
        """
        ...

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        """Return the next `page_size` objects of a folder, by name; fewer only at its end."""
        ...

    async def delete(self, name: str) -> None:
        """Delete an object, if it is there."""
        ...


def drive_seconds_of(bucket: Bucket) -> float:
    """Return how long a bucket on a drive may take to report a media error; 0 for a service.

    Only a bucket on a drive has the attribute `drive_seconds`.
    """
    return getattr(bucket, "drive_seconds", 0.0)
