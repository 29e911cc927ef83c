"""Operations on bucket policies and ACLs. A policy can allow public reading, and an ACL never grants anything.

The ACLs are those of a bucket at Amazon whose object ownership is "bucket owner enforced".
"""

from __future__ import annotations

from typing import Final

from capsa.api.view.public import remove_policy, set_policy
from capsa.core.access import Right
from capsa.core.public.policy import Policy, PolicyError, parse_policy
from capsa.frontends.s3.bodies import Body
from capsa.frontends.s3.buckets import OWNER
from capsa.frontends.s3.documents import element, fields
from capsa.frontends.s3.errors import S3Error, not_implemented
from capsa.frontends.s3.lookup import find_version
from capsa.frontends.s3.messages import Response, xml_response
from capsa.frontends.s3.operations import PUBLIC_READ, Call, Level, Operations

_GRANTEE: Final = (
    f'<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser">{OWNER}</Grantee>'
)
_OWNERS_ACL: Final = element("Owner", OWNER) + element(
    "AccessControlList", element("Grant", _GRANTEE, fields(Permission="FULL_CONTROL"))
)

operations = Operations()


@operations.add("GetBucketPolicy", "GET", Level.BUCKET, "policy")
async def get_policy(call: Call) -> Response:
    if (policy := await _find_policy(call)) is None:
        raise S3Error("NoSuchBucketPolicy", "This bucket has no policy.", BucketName=call.request.bucket)
    return Response(200, {"content-type": "application/json"}, policy.text.encode())


@operations.add("GetBucketPolicyStatus", "GET", Level.BUCKET, "policyStatus")
async def get_policy_status(call: Call) -> Response:
    await _find_policy(call)
    policy = await call.view.public_policy(call.request.bucket)
    return xml_response("PolicyStatus", fields(IsPublic=bool(policy and policy.prefixes)))


@operations.add("PutBucketPolicy", "PUT", Level.BUCKET, "policy")
async def put_policy(call: Call) -> Response:
    try:
        policy = parse_policy(call.request.bucket, (await Body(call.request, call.signer).read()).decode("utf-8-sig"))
    except UnicodeDecodeError:
        raise S3Error("MalformedPolicy", "This bucket policy is refused, because it is not UTF-8 text.") from None
    except PolicyError as error:
        raise S3Error("MalformedPolicy", error.message) from None
    await set_policy(call.view, policy)
    return Response(204)


@operations.add("DeleteBucketPolicy", "DELETE", Level.BUCKET, "policy")
async def delete_policy(call: Call) -> Response:
    await remove_policy(call.view, call.request.bucket)
    return Response(204)


@operations.add("GetBucketAcl", "GET", Level.BUCKET, "acl")
async def get_bucket_acl(call: Call) -> Response:
    await call.view.rules(call.request.bucket)
    return xml_response("AccessControlPolicy", _OWNERS_ACL)


@operations.add("GetObjectAcl", "GET", Level.OBJECT, "acl", "versionId")
async def get_object_acl(call: Call) -> Response:
    await find_version(call, call.request.name, call.request.query.get("versionId"))
    return xml_response("AccessControlPolicy", _OWNERS_ACL)


@operations.add("PutBucketAcl", "PUT", Level.BUCKET, "acl")
async def put_bucket_acl(call: Call) -> Response:
    """Accept a canned ACL that grants nothing, which every bucket has."""
    await call.view.rules(call.request.bucket)
    await _canned_acl(call)
    return Response()


@operations.add("PutObjectAcl", "PUT", Level.OBJECT, "acl", "versionId")
async def put_object_acl(call: Call) -> Response:
    """Accept a canned ACL that says what is true already. Applications send `private` to withdraw a public object."""
    request = call.request
    acl = await _canned_acl(call)
    await find_version(call, request.name, request.query.get("versionId"), Right.ADD)
    if acl != PUBLIC_READ and await call.is_public():
        raise not_implemented("private objects in a prefix that the bucket's policy makes public")
    return Response()


async def _canned_acl(call: Call) -> str:
    if not (acl := call.request.headers.get("x-amz-acl")) or not await Body(call.request, call.signer).is_empty():
        raise not_implemented("ACLs with grants; a bucket policy can make objects public")
    return acl


async def _find_policy(call: Call) -> Policy | None:
    await call.view.rules(call.request.bucket)
    call.view.sight.contents.check_read()
    return await call.view.sight.policy_of(call.request.bucket)
