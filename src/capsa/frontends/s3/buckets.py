"""Operations on buckets: list, make and remove them, set their versioning, and report their encryption and tags."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from capsa.api.view.top_folders import change_rules, is_unused, list_top_folders, make_top_folder, remove_top_folder
from capsa.core.catalog.labels import FolderRules, Versioning
from capsa.frontends.s3.addressing import ADDRESSING_HINT
from capsa.frontends.s3.bodies import Body
from capsa.frontends.s3.documents import element, fields, malformed, parse, show_time
from capsa.frontends.s3.errors import S3Error, not_implemented
from capsa.frontends.s3.messages import Response, xml_response
from capsa.frontends.s3.metadata import ENCRYPTION
from capsa.frontends.s3.operations import Call, Level, Operations
from capsa.frontends.s3.setup import BUCKET_RULE, REGION, is_bucket_name

OWNER: Final = fields(ID="capsa", DisplayName="capsa")
_STATUSES: Final = {"Enabled": Versioning.ENABLED, "Suspended": Versioning.SUSPENDED}
_BUCKETS_MAX: Final = 10_000

operations = Operations()


@operations.add("ListBuckets", "GET", Level.SERVICE, "", "prefix", "max-buckets", "continuation-token", "bucket-region")
async def list_buckets(call: Call) -> Response:
    query, limit = call.request.query, max(1, min(call.request.number("max-buckets", _BUCKETS_MAX), _BUCKETS_MAX))
    prefix, after = query.get("prefix", ""), query.get("continuation-token", "")
    found = [one for one in await list_top_folders(call.view) if one.name.startswith(prefix) and one.name > after]
    lines = (fields(Name=one.name, CreationDate=show_time(one.mtime_ns / 1e9)) for one in found[:limit])
    return xml_response(
        "ListAllMyBucketsResult",
        element("Owner", OWNER),
        element("Buckets", *(element("Bucket", line) for line in lines)),
        fields(ContinuationToken=found[limit - 1].name if len(found) > limit else None, Prefix=query.get("prefix")),
    )


@operations.add("CreateBucket", "PUT", Level.BUCKET)
async def create_bucket(call: Call) -> Response:
    """Create a bucket. As in AWS's region us-east-1, an existing bucket is no error: clients do this before uploads."""
    request, view = call.request, call.view
    await _check_configuration(call)
    lockable = request.headers.get("x-amz-bucket-object-lock-enabled", "").lower() == "true"
    if await is_unused(view, request.bucket):
        if not view.guard.key.folders and not is_bucket_name(request.bucket):
            raise S3Error("InvalidBucketName", f"A new bucket's name has {BUCKET_RULE}.")
        rules = FolderRules(Versioning.ENABLED, lockable=True) if lockable else FolderRules()
        await make_top_folder(view, request.bucket, rules)
    elif lockable and not (await view.rules(request.bucket)).lockable:
        raise S3Error("BucketAlreadyOwnedByYou", "This bucket exists, without Object Lock.")
    return Response(headers={"location": request.raw_path.decode("latin-1")})


async def _check_configuration(call: Call) -> None:
    """Raise an error unless the body of a `CreateBucket` is empty, or only names a region, which is ignored."""
    if not (body := await Body(call.request, call.signer).read()):
        return
    try:
        configuration = parse(body, "CreateBucketConfiguration")
    except S3Error:
        raise S3Error(
            "MalformedXML",
            f"This address names only a bucket, but the body is no CreateBucketConfiguration. {ADDRESSING_HINT}",
        ) from None
    if configuration.child("Tags") is not None:
        raise not_implemented("tags of buckets")


@operations.add("HeadBucket", "HEAD", Level.BUCKET)
async def head_bucket(call: Call) -> Response:
    await call.view.rules(call.request.bucket)
    return Response(headers={"x-amz-bucket-region": REGION})


@operations.add("DeleteBucket", "DELETE", Level.BUCKET)
async def delete_bucket(call: Call) -> Response:
    await remove_top_folder(call.view, call.request.bucket)
    return Response(204)


@operations.add("GetBucketLocation", "GET", Level.BUCKET, "location")
async def get_location(call: Call) -> Response:
    await call.view.rules(call.request.bucket)
    return xml_response("LocationConstraint")


@operations.add("GetBucketVersioning", "GET", Level.BUCKET, "versioning")
async def get_versioning(call: Call) -> Response:
    versioning = (await call.view.rules(call.request.bucket)).versioning
    status = next((word for word, value in _STATUSES.items() if value is versioning), None)
    return xml_response("VersioningConfiguration", fields(Status=status))


@operations.add("PutBucketVersioning", "PUT", Level.BUCKET, "versioning")
async def put_versioning(call: Call) -> Response:
    document = await call.document("VersioningConfiguration")
    if document.get("MfaDelete") == "Enabled":
        raise not_implemented("MFA delete")
    if (versioning := _STATUSES.get(document.get("Status") or "")) is None:
        raise malformed("its Status is neither Enabled nor Suspended")

    def change(rules: FolderRules) -> FolderRules:
        if rules.lockable and versioning is not Versioning.ENABLED:
            raise S3Error("InvalidBucketState", "A bucket with Object Lock keeps its versioning.")
        return replace(rules, versioning=versioning)

    await change_rules(call.view, call.request.bucket, change)
    return Response()


@operations.add("GetBucketTagging", "GET", Level.BUCKET, "tagging")
async def get_tagging(call: Call) -> Response:
    await call.view.rules(call.request.bucket)
    raise S3Error("NoSuchTagSet", "This bucket has no tags.", BucketName=call.request.bucket)


@operations.add("GetBucketEncryption", "GET", Level.BUCKET, "encryption")
async def get_encryption(call: Call) -> Response:
    await call.view.rules(call.request.bucket)
    default = element("ApplyServerSideEncryptionByDefault", fields(SSEAlgorithm=ENCRYPTION))
    return xml_response("ServerSideEncryptionConfiguration", element("Rule", default, fields(BucketKeyEnabled=False)))


@operations.add("PutBucketEncryption", "PUT", Level.BUCKET, "encryption")
async def put_encryption(call: Call) -> Response:
    """Accept the configuration that every bucket has."""
    await call.view.rules(call.request.bucket)
    rules = list((await call.document("ServerSideEncryptionConfiguration")).each("Rule"))
    if len(rules) != 1 or (default := rules[0].child("ApplyServerSideEncryptionByDefault")) is None:
        raise malformed("it needs one Rule with ApplyServerSideEncryptionByDefault")
    if default.get("SSEAlgorithm") != ENCRYPTION or default.get("KMSMasterKeyID"):
        raise not_implemented(f"any server-side encryption but {ENCRYPTION}")
    return Response()


@operations.add("DeleteBucketEncryption", "DELETE", Level.BUCKET, "encryption")
@operations.add("DeleteBucketTagging", "DELETE", Level.BUCKET, "tagging")
async def reset_fixed_setting(call: Call) -> Response:
    """Accept a return to the default, which every bucket has: encryption with AES-256, or no tags."""
    await call.view.rules(call.request.bucket)
    return Response(204)
