"""The parts of a stored object, by which clients may read it, and `GetObjectAttributes`, which lists them."""

from __future__ import annotations

from itertools import accumulate, pairwise
from typing import Final

from msgspec.structs import replace

from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import Checksum, Labels, labels_of
from capsa.frontends.s3 import checksums, metadata
from capsa.frontends.s3.conditions import is_unchanged
from capsa.frontends.s3.documents import element, fields
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.listings import LINES_MAX
from capsa.frontends.s3.lookup import find_version
from capsa.frontends.s3.messages import Request, Response, parse_number, xml_response
from capsa.frontends.s3.operations import Call, Level, Operations

_ATTRIBUTES: Final = ("ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize")

operations = Operations()


def part_ranges(version: VersionEntry, labels: Labels) -> list[range]:
    """Return the byte range of each part of an object. An object from a single request has one part.

    If the sizes of its parts were not recorded, the object is divided into as many parts of equal size.
    """
    if labels.sizes:
        starts = list(accumulate((size for size, times in labels.sizes for _ in range(times)), initial=0))
    else:
        count = labels.parts or 1
        size = -(-version.size // count)
        starts = [min(index * size, version.size) for index in range(count + 1)]
    return [range(start, stop) for start, stop in pairwise(starts)]


def part_checksum(labels: Labels, number: int) -> Checksum | None:
    """Return the checksum of the part with this number, which counts from 1; None if it was not recorded."""
    if labels.checksum is None or not labels.parts:
        return labels.checksum
    size = len(labels.checksum.value)
    value = labels.part_checksums[(number - 1) * size : number * size]
    return Checksum(labels.checksum.algorithm, value) if value else None


@operations.add("GetObjectAttributes", "GET", Level.OBJECT, "attributes", "versionId")
async def get_attributes(call: Call) -> Response:
    request = call.request
    wanted = request.headers.get("x-amz-object-attributes", "").replace(",", " ").split()
    if not wanted or not set(wanted) <= set(_ATTRIBUTES):
        raise S3Error("InvalidArgument", f"x-amz-object-attributes must name some of {', '.join(_ATTRIBUTES)}.")
    version = await find_version(call, request.name, request.query.get("versionId"))
    labels = labels_of(version)
    headers = {"last-modified": metadata.object_headers(version, labels)["last-modified"]}
    headers |= metadata.version_headers(version, await call.view.rules(request.bucket))
    if is_unchanged(request.headers, version):
        return Response(304, headers)
    # Unlike other operations, this one gives a composite checksum without the number of parts.
    checksum = metadata.checksum_fields(replace(labels, parts=0))
    attributes = {
        "ETag": fields(ETag=metadata.etag_of(version, labels).strip('"')),
        "Checksum": checksum and element("Checksum", checksum),
        "ObjectParts": _object_parts(request, version, labels) if labels.parts else "",
        "StorageClass": fields(StorageClass="STANDARD"),
        "ObjectSize": fields(ObjectSize=version.size),
    }
    shown = (xml for name, xml in attributes.items() if name in wanted)
    return xml_response("GetObjectAttributesResponse", *shown, headers=headers)


def _object_parts(request: Request, version: VersionEntry, labels: Labels) -> str:
    """Return the element `ObjectParts` with one page of the parts, or only their number if their sizes are unknown."""
    if not labels.sizes:
        return element("ObjectParts", fields(PartsCount=labels.parts))
    after = parse_number(request.headers.get("x-amz-part-number-marker") or "0", "x-amz-part-number-marker")
    limit = min(parse_number(request.headers.get("x-amz-max-parts") or str(LINES_MAX), "x-amz-max-parts"), LINES_MAX)
    shown = list(enumerate(part_ranges(version, labels), start=1))[after : after + limit]
    last = after + len(shown)
    return element(
        "ObjectParts",
        fields(PartsCount=labels.parts, PartNumberMarker=after, NextPartNumberMarker=last, MaxParts=limit),
        fields(IsTruncated=bool(shown) and last < labels.parts),
        *(_part(number, len(span), part_checksum(labels, number)) for number, span in shown),
    )


def _part(number: int, size: int, checksum: Checksum | None) -> str:
    sums = {} if checksum is None else {checksums.element_name(checksum.algorithm): checksums.show(checksum)}
    return element("Part", fields(PartNumber=number, Size=size, **sums))
