"""Lookup of the object version that an S3 request reads or copies, with S3's errors if there is none."""

from __future__ import annotations

from urllib.parse import parse_qs, unquote

from capsa.api.view.objects import id_of
from capsa.core.access import Right
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.removals import Marker
from capsa.frontends.s3.conditions import check_source
from capsa.frontends.s3.documents import read_name
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.metadata import version_headers
from capsa.frontends.s3.operations import Call


async def find_version(call: Call, name: str, wanted: str | None, right: Right = Right.READ) -> VersionEntry:
    """Return an object's version with the id `wanted`, or its current version for None; raise `S3Error` if missing."""
    layers = await call.view.layers(name, right, recent=wanted is None)
    found = next((one for one in layers if wanted is None or id_of(one) == wanted), None)
    if found is not None and not isinstance(found, Marker):
        return found
    headers = {"x-amz-delete-marker": "false", **version_headers(found, await call.view.rules(name))}
    if wanted is None:
        raise S3Error("NoSuchKey", "There is no such object.", headers, Key=name.partition("/")[2])
    if found is None:
        raise S3Error("NoSuchVersion", "This object has no such version.")
    raise S3Error("MethodNotAllowed", "This version is a delete marker.", {**headers, "allow": "DELETE"})


async def find_source(call: Call) -> tuple[VersionEntry, dict[str, str]]:
    """Return the source version of a copy and the response header with its id, after checking the preconditions."""
    path, _, query = call.request.headers["x-amz-copy-source"].partition("?")
    try:
        name = read_name(unquote(path.encode("latin-1").decode(), errors="strict")).removeprefix("/")
    except UnicodeDecodeError:
        name = ""
    if not all(name.partition("/")):
        raise S3Error("InvalidArgument", "x-amz-copy-source is not BUCKET/KEY, encoded as in a URL.")
    wanted = set(parse_qs(query).get("versionId", ()))
    if len(wanted) > 1:
        raise S3Error("InvalidArgument", "x-amz-copy-source names several versions.")
    version = await find_version(call, name, next(iter(wanted), None))
    check_source(call.request.headers, version)
    is_named = version_headers(version, await call.view.rules(name))
    return version, {"x-amz-copy-source-version-id": id_of(version)} if is_named else {}
