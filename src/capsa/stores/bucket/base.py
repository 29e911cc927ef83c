"""The `Bucket` interface to the objects below one prefix of an object store. The simulation implements it, too.

A call is one attempt, without a time limit; it may have happened though it failed or was cancelled. It may report its
progress to `capsa.stores.bucket.pacing`. Names are relative to the prefix. Errors reach other members, so they name
neither the bucket nor its key.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from msgspec import Struct

from capsa.errors import CapsaError, OverstrainedError, UsageError

FOLDER: Final = "store/bucket"
"""The folder in the data directory for a bucket store's local files. Releases without bucket support ignore it."""
WAIT_HINT: Final = "Check the service and the network. A running node tries again by itself."


class BucketError(OverstrainedError):
    """The bucket cannot be used now. That says nothing about its objects."""


class SilenceError(BucketError):
    """A request has timed out."""


class ThrottledError(BucketError):
    """The service has said that it gets too many requests."""


class BucketRefusedError(BucketError):
    """The bucket cannot be used now, and an immediate retry would fail as well."""


class UnansweredError(BucketRefusedError):
    """No connection to the service can be made. Only a task that has already begun waits for it."""


class MissingBucketError(BucketRefusedError):
    """The service answers, and says that there is no such bucket."""


class UnreadableError(BucketRefusedError):
    """The medium is there, but cannot deliver some bytes of the range that `Bucket.get` was asked for.

    This is a media error, such as a bad sector. Other ranges of the same object may be readable. A timeout, a refusal,
    an unplugged disk or an error of a service is never reported with this class.
    """

    def __init__(
        self, message: str = "The target has a file that cannot be read.", hint: str = "Its disk may be failing."
    ) -> None:
        super().__init__(message, hint)


def timeout_error() -> BucketError:
    """Return the error for a request to a bucket that has timed out."""
    return SilenceError("The bucket does not answer in time.", WAIT_HINT)


def copy_error(error: CapsaError) -> CapsaError:
    """Return a copy of an error without its traceback, which keeps blocks in memory and grows with each `raise`."""
    return type(error)(error.message, error.advice)


@dataclass(frozen=True, slots=True, repr=False)
class Credentials:
    """An S3 access key. Raises `UsageError` for characters that an HTTP header cannot carry."""

    key_id: str
    secret: str
    token: str = ""
    """The session token of temporary credentials; empty for permanent ones."""

    def __post_init__(self) -> None:
        if not re.fullmatch(r"[!-~]*", self.key_id + self.secret + self.token):
            raise UsageError("The bucket's credentials contain spaces or special characters.", "Copy them again.")


class ObjectInfo(Struct, frozen=True):
    """The metadata that a bucket reports for one object."""

    name: str
    size: int
    etag: str
    written_at: float = 0.0
    """The Unix time at which the object was last modified, by the service's clock."""
    is_versioned: bool = False
    """Whether the object has a version id, so that deleting it only hides it. Listings do not report this."""

    @property
    def stamp(self) -> str:
        """Return the size and the ETag as one string, which changes whenever the object changes."""
        return f"{self.size} {self.etag}"


class Bucket(Protocol):
    """The objects below one prefix of an object store. All methods may raise `BucketError`."""

    location: str
    """A string that uniquely identifies the service, the bucket and the prefix."""
    page_size: int
    billed_days_min: int
    """The minimum storage duration in days, which is billed even for an object that is deleted earlier."""

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        """Write an object atomically, and return its ETag. Raises `NoSpaceError` if the bucket's quota is used up."""
        ...

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        """Read a non-empty byte range of an object, cut off at the object's end; None if the object does not exist.

        Where the object ends before `start`, its size and etag may be given as 0 and empty.
        Raises `UnreadableError` if a media error affects any byte of the range.
        """
        ...

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        """List the next `page_size` objects of a folder whose names follow `after`; fewer only at the folder's end."""
        ...

    async def delete(self, name: str) -> None:
        """Delete an object, if it is there."""
        ...


def drive_seconds_of(bucket: Bucket) -> float:
    """Return how long a bucket on a drive may take to report a media error; 0 for a service.

    Only a bucket on a drive has the attribute `drive_seconds`.
    """
    return getattr(bucket, "drive_seconds", 0.0)
