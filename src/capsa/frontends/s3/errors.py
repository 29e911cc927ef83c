"""S3's error codes and HTTP statuses, and the mapping from capsa's errors to them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from capsa import errors
from capsa.api.view.objects import NoFolderError
from capsa.api.view.top_folders import NotEmptyError, TakenError
from capsa.core.access import DeniedError
from capsa.core.catalog.histories import RetainedError
from capsa.core.uploads import NoUploadError
from capsa.errors import CapsaError

_STATUSES: Final = {
    code: status
    for status, codes in {
        403: "AccessDenied AccessForbidden InvalidAccessKeyId RequestTimeTooSkewed SignatureDoesNotMatch",
        404: "NoSuchBucket NoSuchKey NoSuchUpload NoSuchVersion NoSuchObjectLockConfiguration "
        "NoSuchBucketPolicy NoSuchCORSConfiguration NoSuchLifecycleConfiguration NoSuchTagSet "
        "ObjectLockConfigurationNotFoundError",
        405: "MethodNotAllowed",
        409: "BucketAlreadyExists BucketAlreadyOwnedByYou BucketNotEmpty InvalidBucketState",
        411: "MissingContentLength",
        412: "PreconditionFailed",
        416: "InvalidPartNumber InvalidRange",
        500: "InternalError",
        501: "NotImplemented",
        503: "ServiceUnavailable SlowDown",
        507: "InsufficientStorage",
    }.items()
    for code in codes.split()
}
"""The HTTP status for each S3 error code. All other codes have status 400."""
_CODES: Final[tuple[tuple[type[CapsaError], str], ...]] = (
    (NoFolderError, "NoSuchBucket"),
    (NoUploadError, "NoSuchUpload"),
    (NotEmptyError, "BucketNotEmpty"),
    (TakenError, "BucketAlreadyExists"),
    (DeniedError, "AccessDenied"),
    (RetainedError, "AccessDenied"),
    # Clients would retry after a 503, without showing its message.
    (errors.LockedError, "AccessDenied"),
    (errors.UsageError, "InvalidArgument"),
    (errors.RefusedError, "InvalidRequest"),
    (errors.BusyError, "SlowDown"),
    (errors.UnreachableError, "ServiceUnavailable"),
    (errors.ChangedError, "ServiceUnavailable"),
    (errors.OverstrainedError, "ServiceUnavailable"),
    (errors.NoSpaceError, "InsufficientStorage"),
)
"""The S3 error code for each of capsa's error classes; the first match applies.

A missing block gives `InternalError`, because 404 would tell the client that the file was deleted.
"""


class S3Error(CapsaError):
    """An error that becomes an S3 error response, with an error code, and optional headers and extra XML fields."""

    def __init__(self, code: str, message: str, headers: Mapping[str, str] | None = None, **details: str | int) -> None:
        super().__init__(message)
        self.code = code
        self.status = _STATUSES.get(code, 400)
        self.headers = dict(headers or {})
        self.details = details


def as_s3_error(error: CapsaError) -> S3Error:
    """Convert one of capsa's errors to an S3 error. Hints that name a command-line option are left out."""
    if isinstance(error, S3Error):
        return error
    code = next((code for kind, code in _CODES if isinstance(error, kind)), "InternalError")
    if isinstance(error, errors.LockedError):
        return S3Error(
            code, f"{error.message} The owner of this node runs 'capsa unlock', or 'capsa unlock --unattended'."
        )
    return S3Error(code, error.message if code == "InvalidRequest" else f"{error.message} {error.hint}".strip())


def not_implemented(what: str) -> S3Error:
    """Return the `NotImplemented` error for an S3 feature that capsa lacks."""
    return S3Error("NotImplemented", f"capsa does not implement {what}.")
