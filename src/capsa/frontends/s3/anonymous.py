"""Requests without a signature: which of them a bucket's policy allows, and what their responses may reveal."""

from __future__ import annotations

from typing import Final

from capsa.core.public.policy import Policy
from capsa.errors import CapsaError
from capsa.frontends.s3.documents import read_name
from capsa.frontends.s3.errors import S3Error, as_s3_error
from capsa.frontends.s3.messages import Request, Response
from capsa.frontends.s3.operations import Call, Operation
from capsa.suppression import log_suppressed

_PRIVATE_HEADERS: Final = (
    "x-amz-delete-marker",
    "x-amz-expiration",
    "x-amz-object-lock-",
    "x-amz-tagging-count",
    "x-amz-version-id",
)
"""The beginnings of the names of response headers that tell of an object's versions, tags or retention."""


def not_public() -> S3Error:
    """Return the refusal of an unsigned request, which is the same whether or not its bucket and its object exist."""
    return S3Error(
        "AccessDenied", "This request is not signed, and asks for nothing public. 'capsa access add' makes a key."
    )


def is_allowed(operation: Operation, request: Request, policy: Policy) -> bool:
    """Whether a bucket's policy allows a request without a signature."""
    match operation.name:
        case "GetObject" | "HeadObject":
            return "versionId" not in request.query and policy.allows_get(request.key)
        case "ListObjects" | "ListObjectsV2":
            return policy.allows_list(read_name(request.query.get("prefix", "")))
        case "HeadBucket":
            return policy.allows_list("")
        case "GetBucketLocation":
            return policy.allows_location
    return False


async def run_anonymously(operation: Operation, call: Call, policy: Policy) -> Response:
    """Carry out a request that `is_allowed`. The response tells of nothing but the current public objects."""
    request = call.request
    # Otherwise anybody could make a link that presents a public object as another type, or under another name.
    if request.key and any(name.startswith("response-") for name in request.query):
        raise S3Error("InvalidRequest", "Only a signed request can choose the headers of its response.")
    try:
        response = await operation.run(call)
    except S3Error as error:
        # As at Amazon, only those who may list the objects learn that an object is missing.
        if error.code == "NoSuchKey" and not policy.allows_list(request.key):
            raise not_public() from None
        error.headers = _without_private(error.headers)
        raise
    except CapsaError as error:
        log_suppressed(error, reason="The cause may name hosts and private files, and the health status has it.")
        raise S3Error(as_s3_error(error).code, "This request cannot be answered now.") from None
    response.headers = _without_private(response.headers)
    return response


def _without_private(headers: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in headers.items() if not name.startswith(_PRIVATE_HEADERS)}
