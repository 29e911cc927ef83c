"""The S3 operations for multipart uploads."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Sequence
from contextlib import aclosing
from itertools import groupby, pairwise
from typing import Final

from msgspec import Struct

from capsa.core.access import Right
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import Checksum, Labels, check_size, labels_of
from capsa.core.catalog.removals import Marker
from capsa.core.uploads import PARTS_MAX, NoUploadError, Part, Upload
from capsa.core.xml_reader import Element
from capsa.frontends.s3 import checksums, metadata
from capsa.frontends.s3.bodies import SIZE_MAX, checksum_header
from capsa.frontends.s3.buckets import OWNER
from capsa.frontends.s3.conditions import write_condition
from capsa.frontends.s3.documents import element, fields, malformed, read_name, show_time
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.lifecycle import abort_headers, expiration_headers
from capsa.frontends.s3.listings import COMMON, LINES_MAX, Page
from capsa.frontends.s3.locks import retention_of
from capsa.frontends.s3.lookup import find_source
from capsa.frontends.s3.messages import Request, Response, parse_number, xml_response
from capsa.frontends.s3.objects import PIECE_SIZE
from capsa.frontends.s3.operations import Call, Level, Operations
from capsa.frontends.s3.tags import tags_to_keep

PART_SIZE_MIN: Final = 5 * 1024 * 1024
OBJECT_SIZE_MAX: Final = 1024**4
_RUNS_MAX: Final = 512
"""The most runs of parts with equal sizes that an object's labels record."""
_PART_CHECKSUMS_SIZE_MAX: Final = 4096
"""The most bytes that the checksums of an object's parts may take in its labels."""
_UPLOAD_MARK: Final = slice(-8, None)
_SOURCE_RANGE: Final = re.compile(r"bytes=([0-9]{1,19})-([0-9]{1,19})")
_UPLOAD_OWNER_FIELDS: Final = element("Initiator", OWNER) + element("Owner", OWNER) + fields(StorageClass="STANDARD")

operations = Operations()


class _ListedPart(Struct, frozen=True):
    """One part as listed in a `CompleteMultipartUpload` request."""

    number: int
    etag: str
    element: Element


@operations.add("CreateMultipartUpload", "POST", Level.OBJECT, "uploads")
async def create_upload(call: Call) -> Response:
    request = call.request
    sums, kept, tags = _checksum_kind(request), metadata.headers_to_keep(request), tags_to_keep(request)
    check_size(kept, tags)
    upload = await call.uploads.begin(call.view, request.name, kept, await retention_of(call), sums, tags)
    headers = metadata.ENCRYPTION_HEADERS | await abort_headers(call, upload)
    if sums is not None:
        kind = checksums.show_type(composite=sums.composite)
        headers |= {f"{checksums.HEADER}algorithm": sums.algorithm.upper(), f"{checksums.HEADER}type": kind}
    result = fields(Bucket=request.bucket, Key=request.key, UploadId=upload.id)
    return xml_response("InitiateMultipartUploadResult", result, headers=headers)


def _checksum_kind(request: Request) -> Checksum | None:
    if not (algorithm := request.headers.get(f"{checksums.HEADER}algorithm", "").lower()):
        return None
    kind = request.headers.get(f"{checksums.HEADER}type", "FULL_OBJECT" if algorithm == "crc64nvme" else "COMPOSITE")
    if kind not in (("COMPOSITE", "FULL_OBJECT") if checksums.can_combine(algorithm) else ("COMPOSITE",)):
        raise S3Error("InvalidRequest", "A checksum by this algorithm cannot be of this type.")
    return Checksum(algorithm, b"", kind == "COMPOSITE")


@operations.add("UploadPart", "PUT", Level.OBJECT, "uploadId", "partNumber")
async def upload_part(call: Call) -> Response:
    if not 1 <= (number := call.request.number("partNumber", 0)) <= PARTS_MAX:
        raise S3Error("InvalidArgument", f"The number of a part is 1 to {PARTS_MAX:,}.")
    upload = await _find(call)
    if "x-amz-copy-source" in call.request.headers:
        return await _copy_part(call, upload, number)
    body = call.body(algorithm := upload.algorithm)
    if algorithm not in ("", body.algorithm):
        raise S3Error("InvalidRequest", f"The parts of this upload have checksums by {algorithm.upper()}.")
    part = await call.uploads.add_part(call.view, upload, number, body.pieces(), body.observe, body.finish)
    sums = {checksums.HEADER + part.algorithm: _checksum_of(part)} if part.algorithm else {}
    return Response(200, {"etag": _etag_of(part), **sums, **metadata.ENCRYPTION_HEADERS})


async def _copy_part(call: Call, upload: Upload, number: int) -> Response:
    source, headers = await find_source(call)
    wanted, algorithm = range(source.size), upload.algorithm
    if (text := call.request.headers.get("x-amz-copy-source-range")) is not None:
        if (found := _SOURCE_RANGE.fullmatch(text)) is None or int(found[1]) > int(found[2]):
            raise S3Error("InvalidArgument", "x-amz-copy-source-range is not bytes=FIRST-LAST.")
        if (wanted := range(int(found[1]), int(found[2]) + 1)).stop > source.size:
            raise S3Error("InvalidRange", f"The source has {source.size} bytes.")
    if len(wanted) > SIZE_MAX:
        raise S3Error("EntityTooLarge", f"A part may have {SIZE_MAX:,} bytes at most.")
    sums = checksums.Sums(algorithm)
    async with aclosing((await call.view.open(source)).pieces(wanted, PIECE_SIZE)) as pieces:
        part = await call.uploads.add_part(call.view, upload, number, pieces, sums.observe, sums.labels)
    return xml_response("CopyPartResult", _facts(part), headers=headers | metadata.ENCRYPTION_HEADERS)


@operations.add("CompleteMultipartUpload", "POST", Level.OBJECT, "uploadId")
async def complete_upload(call: Call) -> Response:
    """Handle `CompleteMultipartUpload`: assemble the uploaded parts into an object.

    The response is sent only once the outcome is known. Amazon sends 200 early, but some clients take that for success.
    The upload is completed even if the client disconnects, and a retry waits for that outcome.
    """
    return await _complete(call, _named_parts(await call.document("CompleteMultipartUpload", sums=False)))


def _named_parts(document: Element) -> list[_ListedPart]:
    named = [
        _ListedPart(parse_number(one.get("PartNumber") or "", "PartNumber"), (one.get("ETag") or "").strip(' "'), one)
        for one in document.each("Part")
    ]
    if not 0 < len(named) <= PARTS_MAX:
        raise malformed(f"it must name 1 to {PARTS_MAX:,} parts")
    if any(one.number >= following.number for one, following in pairwise(named)):
        raise S3Error("InvalidPartOrder", "The parts must be named in ascending order, each once.")
    return named


async def _complete(call: Call, named: Sequence[_ListedPart]) -> Response:
    request, view = call.request, call.view
    try:
        upload = await _find(call)
        numbers = {one.number for one in named}
        parts = [part for part in await call.uploads.parts(view, upload) if part.number in numbers]
        labels = _labels_of(request, upload, _checked(named, parts))
        version = await call.uploads.complete(view, upload, parts, labels, write_condition(request.headers))
    except NoUploadError:
        if (made := await _already_completed(call, len(named))) is None:
            raise
        version = made
    result = fields(Location=f"/{request.name}", Bucket=request.bucket, Key=request.key, ETag=metadata.etag_of(version))
    result += metadata.checksum_fields(labels_of(version))
    headers = metadata.stored_headers(version, await view.rules(request.bucket))
    headers |= await expiration_headers(call, version)
    return xml_response("CompleteMultipartUploadResult", result, headers=headers)


async def _already_completed(call: Call, parts: int) -> VersionEntry | None:
    """Return the version that an already completed multipart upload created, or None, so that a retry can succeed."""
    await call.view.refresh()
    mark = call.request.query["uploadId"][_UPLOAD_MARK].encode()
    versions = (one for one in await call.view.layers(call.request.name, Right.ADD) if not isinstance(one, Marker))
    return next((one for one in versions if (labels_of(one).upload, labels_of(one).parts) == (mark, parts)), None)


def _checked(named: Sequence[_ListedPart], parts: Sequence[Part]) -> Sequence[Part]:
    if len(parts) < len(named) or any(one.etag != part.md5.hex() for one, part in zip(named, parts, strict=True)):
        raise S3Error("InvalidPart", "A part has not come, or has another ETag.")
    for one, part in zip(named, parts, strict=True):
        if part.algorithm and one.element.get(checksums.element_name(part.algorithm)) not in (None, _checksum_of(part)):
            raise S3Error("InvalidPart", f"Part {part.number} has another checksum.")
    if any(part.size < PART_SIZE_MIN for part in parts[:-1]):
        raise S3Error("EntityTooSmall", f"Each part but the last must have {PART_SIZE_MIN:,} bytes at least.")
    if sum(part.size for part in parts) > OBJECT_SIZE_MAX:
        raise S3Error("EntityTooLarge", f"An object may have {OBJECT_SIZE_MAX:,} bytes at most.")
    return parts


def _labels_of(request: Request, upload: Upload, parts: Sequence[Part]) -> Labels:
    """Compute a multipart object's metadata from its parts, and verify the announced size and checksum."""
    header = checksum_header(request)
    if request.headers.get("x-amz-mp-object-size") not in (None, str(sum(part.size for part in parts))):
        raise S3Error("InvalidRequest", "The parts do not have the size that was announced.")
    algorithm, checksum = upload.algorithm or (header or "").removeprefix(checksums.HEADER), None
    if algorithm and all(part.algorithm == algorithm for part in parts):
        composite = upload.composite if upload.algorithm else not checksums.can_combine(algorithm)
        checksum = checksums.combine(algorithm, [(part.checksum, part.size) for part in parts], composite=composite)
    if header is not None:
        announced = header.removeprefix(checksums.HEADER), request.headers.get(header, "").partition("-")[0]
        if checksum is None or announced != (algorithm, checksums.show(checksum).partition("-")[0]):
            raise S3Error("BadDigest", "The parts do not have the checksum that was announced.")
    runs = tuple((size, len(list(equal))) for size, equal in groupby(part.size for part in parts))
    sizes = runs if len(runs) <= _RUNS_MAX else ()
    part_checksums = b"".join(part.checksum for part in parts) if checksum and sizes else b""
    return Labels(
        checksums.combine("md5", [(part.md5, part.size) for part in parts], composite=True).value,
        checksum=checksum,
        parts=len(parts),
        sizes=sizes,
        part_checksums=part_checksums if len(part_checksums) <= _PART_CHECKSUMS_SIZE_MAX else b"",
        upload=upload.id[_UPLOAD_MARK].encode(),
    )


@operations.add("AbortMultipartUpload", "DELETE", Level.OBJECT, "uploadId")
async def abort_upload(call: Call) -> Response:
    await call.uploads.abort(call.view, await _find(call))
    return Response(204)


@operations.add("ListParts", "GET", Level.OBJECT, "uploadId", "max-parts", "part-number-marker", "encoding-type")
async def list_parts(call: Call) -> Response:
    request, upload = call.request, await _find(call)
    after, limit = request.number("part-number-marker", 0), min(request.number("max-parts", LINES_MAX), LINES_MAX)
    found = await call.uploads.parts(call.view, upload, after, limit + 1)
    parts = found[:limit]
    return xml_response(
        "ListPartsResult",
        fields(Bucket=request.bucket, Key=request.key, UploadId=upload.id, PartNumberMarker=after, MaxParts=limit),
        fields(NextPartNumberMarker=parts[-1].number if parts else after, IsTruncated=len(found) > limit > 0),
        fields(ChecksumAlgorithm=upload.algorithm.upper() or None),
        _UPLOAD_OWNER_FIELDS,
        *(element("Part", fields(PartNumber=part.number, Size=part.size), _facts(part)) for part in parts),
        headers=await abort_headers(call, upload),
    )


@operations.add(
    "ListMultipartUploads", "GET", Level.BUCKET, "uploads", *COMMON, "max-uploads", "key-marker", "upload-id-marker"
)
async def list_uploads(call: Call) -> Response:
    request, page = call.request, Page(call.request, "max-uploads")
    await call.view.rules(request.bucket)
    prefix = f"{request.bucket}/{page.prefix}"
    key, marker = read_name(request.query.get("key-marker", "")), request.query.get("upload-id-marker", "")
    found: dict[tuple[str, str], Upload | None] = {}
    for upload in await call.uploads.all(call.view, prefix):
        name = upload.name
        end = name.find(page.delimiter, len(prefix)) if page.delimiter else -1
        found |= {(name, upload.id): upload} if end < 0 else {(name[: end + len(page.delimiter)], ""): None}
    # Without an upload id, the listing continues after all uploads of that key.
    after = f"{request.bucket}/{key}", marker or "~"
    places = [place for place in found if place > after]
    shown, last = places[: page.limit], places[page.limit - 1] if len(places) > page.limit > 0 else None
    return xml_response(
        "ListMultipartUploadsResult",
        fields(Bucket=request.bucket, Prefix=page.encoded(page.prefix), MaxUploads=page.limit),
        fields(KeyMarker=page.encoded(key), UploadIdMarker=marker),
        fields(NextKeyMarker=page.encoded(page.key_of(last[0])), NextUploadIdMarker=last[1]) if last else "",
        page.head(truncated=last is not None),
        *(_upload(page, one) for place in shown if (one := found[place])),
        page.folders(name for name, identifier in shown if not identifier),
    )


def _upload(page: Page, upload: Upload) -> str:
    about = fields(UploadId=upload.id, Initiated=show_time(upload.begun))
    return element("Upload", element("Key", page.named(upload.name)), about, _UPLOAD_OWNER_FIELDS)


def _find(call: Call) -> Awaitable[Upload]:
    return call.uploads.find(call.view, call.request.name, call.request.query["uploadId"])


def _facts(part: Part) -> str:
    sums = {checksums.element_name(part.algorithm): _checksum_of(part)} if part.algorithm else {}
    return fields(LastModified=show_time(part.stored), ETag=_etag_of(part), **sums)


def _etag_of(part: Part) -> str:
    return f'"{part.md5.hex()}"'


def _checksum_of(part: Part) -> str:
    return checksums.show(Checksum(part.algorithm, part.checksum))
