"""Registration and routing of S3 operations. A request that matches no operation gets status 501."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from enum import Enum, auto
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.api.lifecycle.forecasts import Forecasts
from capsa.api.view.objects import ObjectView
from capsa.api.view.uploads import Uploads
from capsa.core.files.names import PATH_SIZE_MAX
from capsa.core.xml_reader import Element
from capsa.frontends.s3 import documents
from capsa.frontends.s3.addressing import ADDRESSING_HINT
from capsa.frontends.s3.bodies import Body
from capsa.frontends.s3.errors import S3Error, not_implemented
from capsa.frontends.s3.messages import Request, Response
from capsa.frontends.s3.metadata import ENCRYPTION
from capsa.frontends.s3.signatures import ChunkSigner

PUBLIC_READ: Final = "public-read"
_READING: Final = ("GET", "HEAD")
_AMAZONS_SUBRESOURCES: Final = (
    "abac accelerate acl analytics annotation attributes cors default-storage-class delete encryption "
    "intelligent-tiering inventory legal-hold lifecycle list-type location logging metadataAnnotationTable "
    "metadataConfiguration metadataInventoryTable metadataJournalTable metadataTable metrics notification object-lock "
    "ownershipControls part policy policyStatus publicAccessBlock renameObject replication requestPayment restore "
    "retention select session tagging torrent uploadId uploads versioning versions website"
)
_MINIOS_SUBRESOURCES: Final = "events lambdaArn replication-check replication-metrics replication-reset-status"
_SUBRESOURCES: Final = frozenset((*_AMAZONS_SUBRESOURCES.split(), *_MINIOS_SUBRESOURCES.split()))
"""The query parameters that select an operation. Ignoring `?torrent`, say, would return the object itself."""
_UNSUPPORTED_HEADERS: Final = (
    "x-amz-copy-source-server-side-encryption",
    "x-amz-grant-",
    "x-amz-mfa",
    "x-amz-object-lock-event-hold",
    "x-amz-server-side-encryption-",
    "x-amz-website-redirect-location",
    "x-amz-write-offset-bytes",
)
_OTHER_KEY_HEADERS: Final = (
    "x-amz-server-side-encryption-aws-kms-key-id",
    "x-amz-server-side-encryption-customer-algorithm",
)
_STORAGE_CLASSES: Final = (
    "DEEP_ARCHIVE",
    "GLACIER",
    "GLACIER_IR",
    "INTELLIGENT_TIERING",
    "ONEZONE_IA",
    "REDUCED_REDUNDANCY",
    "STANDARD",
    "STANDARD_IA",
)
"""The storage classes that promise no more than `STANDARD`, which is the class that every object gets."""
_USUAL_VALUES: Final = {
    "x-amz-acl": ("", "private", "bucket-owner-full-control", "bucket-owner-read", PUBLIC_READ),
    "x-amz-object-lock-legal-hold": ("OFF",),
    "x-amz-object-ownership": ("BucketOwnerEnforced",),
    "x-amz-server-side-encryption": ("", ENCRYPTION),
    "x-amz-server-side-encryption-bucket-key-enabled": ("false", "true"),
    "x-amz-storage-class": ("", *_STORAGE_CLASSES),
    "x-amz-transition-default-minimum-object-size": ("all_storage_classes_128K",),
}
"""Headers of features that capsa has only in part, each with the values that match capsa's behaviour."""
_COPYING: Final = {"PutObject": "CopyObject", "UploadPart": "UploadPartCopy"}
_WITH_BODY: Final = frozenset(
    (
        "CompleteMultipartUpload",
        "CreateBucket",
        "DeleteObjects",
        "PutBucketAcl",
        "PutBucketCors",
        "PutBucketEncryption",
        "PutBucketLifecycleConfiguration",
        "PutBucketPolicy",
        "PutBucketVersioning",
        "PutObject",
        "PutObjectAcl",
        "PutObjectLockConfiguration",
        "PutObjectRetention",
        "PutObjectTagging",
        "UploadPart",
    )
)
"""The operations that use a request's body. All others refuse one, so that no discarded body is acknowledged."""


class Level(Enum):
    """The kind of resource that an S3 request addresses: the service, a bucket or an object."""

    SERVICE = auto()
    BUCKET = auto()
    OBJECT = auto()


class Call(Struct, frozen=True):
    """An authorised S3 request, with the view of the objects that its access key may reach."""

    request: Request
    view: ObjectView
    uploads: Uploads
    forecasts: Forecasts
    signer: ChunkSigner | None
    """The verifier for the body's chunk signatures; None unless the request is signed in its header."""

    def body(self, algorithm: str = "") -> Body:
        """Return a reader for an uploaded object or part.

        `algorithm` is the checksum to compute if the request names none.
        """
        if "content-length" not in self.request.headers and "transfer-encoding" not in self.request.headers:
            raise S3Error("MissingContentLength", "The header Content-Length is missing.")
        return Body(self.request, self.signer, algorithm)

    async def document(self, root: str, *, sums: bool = True) -> Element:
        """Read and parse the request's XML body.

        If `sums` is false, its `x-amz-checksum-*` header is not applied to it.
        """
        return documents.parse(await Body(self.request, self.signer, sums=sums).read(), root)

    async def is_public(self) -> bool:
        """Whether the request addresses an object that its bucket's policy lets everybody read."""
        if not self.request.key:
            return False
        await self.view.rules(self.request.bucket)
        policy = await self.view.public_policy(self.request.bucket)
        return policy is not None and policy.allows_get(self.request.key)


Handler: TypeAlias = Callable[[Call], Awaitable[Response]]


class Operation(Struct, frozen=True):
    """A routing rule that maps matching S3 requests to a handler."""

    name: str
    """The operation's name in Amazon's API reference, such as `GetObject`."""
    method: str
    level: Level
    selects: str
    """The query parameter that a request must have to match, such as `uploads`; empty if none is required."""
    parameters: frozenset[str]
    """All query parameters that the handler uses."""
    handler: Handler

    def matches(self, request: Request) -> bool:
        """Whether a request with this operation's method and level asks for it, and for nothing more."""
        if self.selects and self.selects not in request.query:
            return False
        return all(name in self.parameters or _can_be_ignored(name, self.method) for name in request.query)

    def name_for(self, request: Request) -> str:
        """Return the name of the operation that a matching request asks for. A header turns an upload into a copy."""
        return _COPYING.get(self.name, self.name) if "x-amz-copy-source" in request.headers else self.name

    async def run(self, call: Call) -> Response:
        """Call the handler, unless it would ignore the request's body, its copy source or its ACL."""
        request, name = call.request, self.name_for(call.request)
        if "x-amz-copy-source" in request.headers and self.name not in _COPYING:
            raise S3Error("InvalidRequest", f"This request is a {name}, which copies nothing. {ADDRESSING_HINT}")
        if name not in _WITH_BODY and request.may_have_body and not await Body(request, call.signer).is_empty():
            raise S3Error("UnexpectedContent", f"This request is a {name}, which can have no body.")
        sets_public_acl = self.method in ("PUT", "POST") and request.headers.get("x-amz-acl") == PUBLIC_READ
        if sets_public_acl and not await call.is_public():
            raise not_implemented(f"the ACL {PUBLIC_READ}, except for objects that the bucket's policy makes public")
        return await self.handler(call)


class Operations(list[Operation]):
    """The list of S3 operations that one module registers."""

    def add(
        self, name: str, method: str, level: Level, selects: str = "", *parameters: str
    ) -> Callable[[Handler], Handler]:
        """Return a decorator that registers the handler for an HTTP method on the S3 service, a bucket or an object.

        `selects` is a query parameter that a request must have, and `parameters` are the others that it uses.
        """

        def register(handler: Handler) -> Handler:
            allowed = frozenset((selects, *parameters))
            self.append(Operation(name, method, level, selects, allowed, handler))
            return handler

        return register


class Table:
    """The routing table of all S3 operations."""

    def __init__(self, operations: Iterable[Operation]) -> None:
        self._operations: dict[tuple[str, Level], list[Operation]] = {}
        self._parameters = set[str]()
        for one in operations:
            self._operations.setdefault((one.method, one.level), []).append(one)
            self._parameters |= one.parameters

    def is_meaningless(self, parameter: str, method: str) -> bool:
        """Whether every operation with this HTTP method ignores a query parameter, which so needs no signature."""
        return parameter not in self._parameters and _can_be_ignored(parameter, method)

    def find(self, request: Request) -> Operation:
        """Return a request's operation; raise `NotImplemented` for an unsupported header or parameter."""
        _check_encryption_headers(request)
        for name, value in request.headers.items():
            if value not in _USUAL_VALUES.get(name, () if name.startswith(_UNSUPPORTED_HEADERS) else (value,)):
                raise not_implemented(f"this use of the header {name}")
        if len(request.name.encode()) > PATH_SIZE_MAX + 1:
            raise S3Error("KeyTooLongError", f"A bucket and a key can have {PATH_SIZE_MAX:,} bytes together.")
        level = Level.OBJECT if request.key else Level.BUCKET if request.bucket else Level.SERVICE
        for one in self._operations.get((request.method, level), ()):
            if one.matches(request):
                return one
        asked = f" with {', '.join(name[:40] for name in list(request.query)[:5])}" if request.query else ""
        raise not_implemented(f"{request.method} of {'an' if request.key else 'a'} {level.name.lower()}{asked}")


def _check_encryption_headers(request: Request) -> None:
    """Raise `InvalidArgument` if a request asks for server-side encryption in a way that Amazon refuses too."""
    if not (algorithm := request.headers.get("x-amz-server-side-encryption")):
        return
    if request.method in _READING:
        raise S3Error("InvalidArgument", "The header x-amz-server-side-encryption is only for storing an object.")
    if algorithm != ENCRYPTION and not algorithm.startswith("aws:"):
        raise S3Error("InvalidArgument", f"This server-side encryption is unknown. Use {ENCRYPTION}.")
    if algorithm == ENCRYPTION and any(name in request.headers for name in _OTHER_KEY_HEADERS):
        raise S3Error("InvalidArgument", f"Encryption with {ENCRYPTION} uses the server's keys, and no others.")


def _can_be_ignored(parameter: str, method: str) -> bool:
    """Whether an operation may ignore a query parameter that it does not use.

    A request that changes something may only have those that Amazon reserves for the client's own purposes.
    """
    if method in _READING:
        return parameter not in _SUBRESOURCES
    return parameter.lower().startswith("x-") and not parameter.lower().startswith("x-amz-")
