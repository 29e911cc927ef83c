"""Operations on objects: store, copy, fetch and delete them."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from msgspec.structs import replace

from capsa.api.view.objects import Condition, id_of
from capsa.api.view.top_folders import keeping_top_folder
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import Edit, HistoryItem
from capsa.core.catalog.labels import Checksum, Labels, check_size, labels_of
from capsa.core.catalog.removals import Marker
from capsa.core.files.exact_names import stored_form
from capsa.core.ids import Buffer
from capsa.core.xml_reader import Element
from capsa.errors import CapsaError
from capsa.frontends.http.conditions import parse_date, wanted_range
from capsa.frontends.s3 import checksums, metadata
from capsa.frontends.s3.conditions import delete_condition, is_unchanged, validators_of, write_condition
from capsa.frontends.s3.documents import element, fields, malformed, parse_time, read_name, show_time
from capsa.frontends.s3.errors import S3Error, as_s3_error, not_implemented
from capsa.frontends.s3.lifecycle import expiration_headers
from capsa.frontends.s3.locks import retention_of
from capsa.frontends.s3.lookup import find_source, find_version
from capsa.frontends.s3.messages import Request, Response, xml_response
from capsa.frontends.s3.operations import Call, Level, Operations
from capsa.frontends.s3.parts import part_checksum, part_ranges
from capsa.frontends.s3.tags import tags_to_keep
from capsa.runtime import concurrently

PIECE_SIZE: Final = 256 * 1024
DELETED_MAX: Final = 1000
_READING: Final = ("versionId", "partNumber", *(f"response-{name}" for name in metadata.STANDARD))
_CACHE_HEADERS: Final = ("cache-control", "etag", "expires", "last-modified")
"""The headers with which a cache renews its copy after the status 304 (RFC 9110, 15.4.5)."""
_COPY_SETTINGS: Final = ("x-amz-server-side-encryption", "x-amz-storage-class")
"""Headers with which an object may be copied onto itself, as at Amazon, although they change nothing here."""

operations = Operations()


@operations.add("HeadObject", "HEAD", Level.OBJECT, "", *_READING)
@operations.add("GetObject", "GET", Level.OBJECT, "", *_READING)
async def get_object(call: Call) -> Response:
    request = call.request
    version = await find_version(call, request.name, request.query.get("versionId"))
    labels = labels_of(version)
    headers = metadata.object_headers(version, labels)
    headers |= metadata.version_headers(version, await call.view.rules(request.bucket))
    for name in metadata.STANDARD if request.query else ():
        if (value := request.query.get(f"response-{name}")) is not None:
            headers[name] = metadata.check_header(name, value.encode().decode("latin-1"))
    if is_unchanged(request.headers, version):
        return Response(304, {name: headers[name] for name in _CACHE_HEADERS if name in headers})
    # A request for a version by its id gets no date, because that version may not be current.
    if "versionId" not in request.query:
        headers |= await expiration_headers(call, version)
    portion = _requested_range(request, version, labels)
    headers |= _portion_headers(request, version, labels, portion)
    response = Response(200 if portion is None else 206, headers)
    wanted = range(version.size) if portion is None else portion
    headers["content-length"] = str(len(wanted))
    if request.method == "GET" and wanted:
        pieces: AsyncGenerator[Buffer] = (await call.view.open(version)).pieces(wanted, PIECE_SIZE)
        # The first piece is read before the status is sent, so that an unreadable file gets an error status.
        response.body = await anext(pieces)
        if len(response.body) < len(wanted):
            response.pieces = pieces
        else:
            await pieces.aclose()
    return response


def _requested_range(request: Request, version: VersionEntry, labels: Labels) -> range | None:
    """Return the byte range that `Range` or `partNumber` requests, or None for the whole object."""
    if "partNumber" in request.query:
        if "range" in request.headers:
            raise S3Error("InvalidRequest", "A request can ask for a range or for a part, not for both.")
        parts = part_ranges(version, labels)
        if not 1 <= (number := request.number("partNumber", 0)) <= len(parts):
            raise S3Error("InvalidPartNumber" if number else "InvalidArgument", f"This object has {len(parts)} parts.")
        return parts[number - 1] if version.size else None
    if "range" not in request.headers:
        return None
    if (wanted := wanted_range(request.headers, validators_of(version), version.size)) is not None and not wanted:
        raise S3Error(
            "InvalidRange", f"This object has {version.size} bytes.", {"content-range": f"bytes */{version.size}"}
        )
    return wanted


def _portion_headers(request: Request, version: VersionEntry, labels: Labels, portion: range | None) -> dict[str, str]:
    """Return the headers that describe the requested bytes: their position, and their checksum if it is asked for."""
    headers, number = dict[str, str](), request.number("partNumber", 0)
    if portion is not None:
        # The last part of an object may be empty, and then has no position that the header could express.
        position = f"{portion.start}-{portion.stop - 1}" if portion else "*"
        headers["content-range"] = f"bytes {position}/{version.size}"
    if number and labels.parts:
        headers["x-amz-mp-parts-count"] = str(labels.parts)
    if request.headers.get("x-amz-checksum-mode", "").upper() == "ENABLED":
        if number and (of_part := part_checksum(labels, number)):
            headers |= metadata.checksum_headers(labels, of_part)
        elif portion is None:
            headers |= metadata.checksum_headers(labels)
    return headers


@operations.add("PutObject", "PUT", Level.OBJECT)
async def put_object(call: Call) -> Response:
    request, view = call.request, call.view
    if "x-amz-copy-source" in request.headers:
        return await _copy_object(call)
    # If the header were ignored, the part would be stored as the whole object.
    if "content-range" in request.headers:
        raise not_implemented("Content-Range in a PUT")
    body, kept, tags = call.body(), metadata.headers_to_keep(request), tags_to_keep(request)
    check_size(kept, tags)
    version = await view.write(
        request.name,
        body.pieces(),
        body.observe,
        lambda: replace(body.finish(), headers=kept, tags=tags),
        retain_until=await retention_of(call),
        condition=write_condition(request.headers),
    )
    labels = labels_of(version)
    headers = {"etag": metadata.etag_of(version, labels), **metadata.checksum_headers(labels)}
    headers |= await expiration_headers(call, version)
    return Response(200, headers | metadata.stored_headers(version, await view.rules(request.bucket)))


async def _copy_object(call: Call) -> Response:
    request, view = call.request, call.view
    source, headers = await find_source(call)
    labels = labels_of(source)
    replaces_metadata = _is_replace(request, "x-amz-metadata-directive")
    replaces_tags = _is_replace(request, "x-amz-tagging-directive")
    is_itself = source.key == stored_form(request.name.removesuffix("/"))
    algorithm = request.headers.get(f"{checksums.HEADER}algorithm", "").lower()
    changes_nothing = not (
        replaces_metadata or replaces_tags or algorithm or any(map(request.headers.get, _COPY_SETTINGS))
    )
    if changes_nothing and is_itself and "?versionId=" not in request.headers["x-amz-copy-source"]:
        raise S3Error("InvalidRequest", "An object can be copied onto itself only to replace its metadata.")
    if replaces_metadata:
        labels = replace(labels, headers=metadata.headers_to_keep(request))
    if replaces_tags:
        labels = replace(labels, tags=tags_to_keep(request))
    check_size(labels.headers, labels.tags)
    if algorithm:
        labels = replace(labels, checksum=await _checksum_of(call, source, algorithm), part_checksums=b"")
    version = await view.copy(
        source,
        request.name,
        replace(labels, upload=b""),
        retain_until=await retention_of(call),
        condition=write_condition(request.headers),
    )
    result = fields(LastModified=show_time(metadata.modified_at(version)), ETag=metadata.etag_of(version))
    headers |= metadata.stored_headers(version, await view.rules(request.bucket))
    headers |= await expiration_headers(call, version)
    return xml_response("CopyObjectResult", result, metadata.checksum_fields(labels), headers=headers)


def _is_replace(request: Request, header: str) -> bool:
    """Whether a directive of `CopyObject` says to take something from the request instead of from the source."""
    if (directive := request.headers.get(header, "COPY").upper()) not in ("COPY", "REPLACE"):
        raise S3Error("InvalidArgument", f"{header} is neither COPY nor REPLACE.")
    return directive == "REPLACE"


async def _checksum_of(call: Call, version: VersionEntry, algorithm: str) -> Checksum:
    """Return the checksum of a whole object; its content is read unless that checksum is stored with it."""
    known, hasher = labels_of(version).checksum, checksums.new_hasher(algorithm)
    if known is not None and known.algorithm == algorithm and not known.composite:
        return known
    if version.size:
        async with aclosing((await call.view.open(version)).pieces(range(version.size), PIECE_SIZE)) as pieces:
            async for piece in pieces:
                hasher.update(piece)
    return Checksum(algorithm, hasher.digest())


@operations.add("DeleteObject", "DELETE", Level.OBJECT, "", "versionId")
async def delete_object(call: Call) -> Response:
    request, headers = call.request, call.request.headers
    modified = headers.get("x-amz-if-match-last-modified-time")
    condition = delete_condition(headers.get("if-match"), _time_in(modified), headers.get("x-amz-if-match-size"))
    async with keeping_top_folder(call.view, request.bucket):
        edit = await call.view.delete(request.name, wanted := request.query.get("versionId"), condition)
        return Response(
            204, metadata.version_headers(_reported_layer(edit, wanted), await call.view.rules(request.bucket))
        )


@operations.add("DeleteObjects", "POST", Level.BUCKET, "delete")
async def delete_objects(call: Call) -> Response:
    """Delete many objects with one commit; one that fails does not stop the rest."""
    await call.view.rules(call.request.bucket)
    document = await call.document("Delete")
    wanted = list(document.each("Object"))
    if not 0 < len(wanted) <= DELETED_MAX or not all(one.get("Key") for one in wanted):
        raise malformed(f"it must name 1 to {DELETED_MAX:,} objects")
    conditions = [
        delete_condition(one.get("ETag"), _time_in(one.get("LastModifiedTime")), one.get("Size")) for one in wanted
    ]
    async with keeping_top_folder(call.view, call.request.bucket):
        lines = await concurrently(_delete_one(call, *pair) for pair in zip(wanted, conditions, strict=True))
    is_quiet = (document.get("Quiet") or "").lower() == "true"
    return xml_response("DeleteResult", *(element(*line) for line in lines if line[0] == "Error" or not is_quiet))


async def _delete_one(call: Call, wanted: Element, condition: Condition | None) -> tuple[str, str]:
    key, version = wanted.get("Key"), wanted.get("VersionId") or None
    named = fields(Key=key, VersionId=version)
    try:
        told = _reported_layer(
            await call.view.delete(read_name(f"{call.request.bucket}/{key}"), version, condition), version
        )
    except CapsaError as error:
        refusal = as_s3_error(error)
        return "Error", named + fields(Code=refusal.code, Message=refusal.message)
    return "Deleted", named + (
        fields(DeleteMarker=True, DeleteMarkerVersionId=id_of(told)) if isinstance(told, Marker) else ""
    )


def _reported_layer(edit: Edit, version: str | None) -> HistoryItem | None:
    """Return the entry that a delete response reports: the named version, or else the new delete marker."""
    return next(iter(edit.ended), None) if version is not None else edit.marker


def _time_in(text: str | None) -> float | None:
    try:
        return None if text is None else parse_date(text) or parse_time(text)
    except ValueError:
        raise S3Error("InvalidArgument", "The time of a condition cannot be read.") from None
