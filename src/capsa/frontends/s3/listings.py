"""Operations that list the objects of a bucket, or their versions, a page at a time."""

from __future__ import annotations

from base64 import b64decode, urlsafe_b64encode
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final
from urllib.parse import quote

from capsa.api.view.objects import ListingEntry, id_of
from capsa.core.catalog.histories import HistoryItem
from capsa.core.catalog.removals import Marker
from capsa.frontends.s3.buckets import OWNER
from capsa.frontends.s3.documents import element, escape, fields, read_name, show_time
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.messages import Request, Response, xml_response
from capsa.frontends.s3.metadata import etag_of, modified_at
from capsa.frontends.s3.operations import Call, Level, Operations

LINES_MAX: Final = 1000
COMMON: Final = ("prefix", "delimiter", "encoding-type")
_OWNER: Final = element("Owner", OWNER)

operations = Operations()


class Page:
    """The parameters that all paginated S3 listings share, with helpers that fetch and format one page of results."""

    def __init__(self, request: Request, limit_name: str = "max-keys") -> None:
        self._bucket = f"{request.bucket}/"
        self.prefix = read_name(request.query.get("prefix", ""))
        self.delimiter = request.query.get("delimiter", "")
        self.limit = min(request.number(limit_name, LINES_MAX), LINES_MAX)
        self.encoding = request.query.get("encoding-type") or None
        if self.encoding not in (None, "url"):
            raise S3Error("InvalidArgument", "The only encoding-type is url.")

    async def find(self, call: Call, after: str, *, again: bool = False, history: bool = False) -> list[ListingEntry]:
        """Return the entries after a key: a few more than fit on a page, so that truncation can be detected.

        With `again`, that key itself is included. With `history`, older versions and delete markers are included.
        """
        await call.view.rules(call.request.bucket)
        low, limit = self._bucket + read_name(after) + ("" if again else "\0"), self.limit and self.limit + 1 + again
        return await call.view.listing(self._bucket + self.prefix, self.delimiter, low, limit, history=history)

    def key_of(self, name: str) -> str:
        """Return an object's key, by removing the leading `BUCKET/` from its full name."""
        return name[len(self._bucket) :]

    def encoded(self, key: str | None) -> str | None:
        """URL-encode a key or a prefix if the request has `encoding-type=url`."""
        return quote(key) if key and self.encoding else key

    def named(self, name: str) -> str:
        """Return an object's key for the XML response: URL-encoded if that was requested, otherwise XML-escaped."""
        return quote(self.key_of(name)) if self.encoding else escape(self.key_of(name))

    def head(self, *, truncated: bool) -> str:
        """Return the XML elements that all listings have: `Delimiter`, `EncodingType` and `IsTruncated`."""
        return fields(Delimiter=self.encoded(self.delimiter or None), EncodingType=self.encoding, IsTruncated=truncated)

    def folders(self, names: Iterable[str]) -> str:
        """Return a `CommonPrefixes` XML element for each of the prefixes."""
        return "".join([f"<CommonPrefixes><Prefix>{self.named(name)}</Prefix></CommonPrefixes>" for name in names])


@operations.add("ListObjects", "GET", Level.BUCKET, "", *COMMON, "max-keys", "marker")
async def list_objects(call: Call) -> Response:
    page, marker = Page(call.request), call.request.query.get("marker", "")
    found = await page.find(call, marker)
    last = page.key_of(found[page.limit - 1].name) if len(found) > page.limit else None
    # AWS does not encode this prefix, and so its clients do not decode it.
    asked = fields(Prefix=page.prefix, Marker=page.encoded(marker), NextMarker=page.encoded(last))
    return _objects(call, page, found, asked, _OWNER)


@operations.add(
    "ListObjectsV2",
    "GET",
    Level.BUCKET,
    "list-type",
    *COMMON,
    "max-keys",
    "continuation-token",
    "start-after",
    "fetch-owner",
)
async def list_objects_v2(call: Call) -> Response:
    page, query = Page(call.request), call.request.query
    token, start = query.get("continuation-token"), query.get("start-after")
    found = await page.find(call, _read_token(token) if token else start or "")
    last = page.key_of(found[page.limit - 1].name) if len(found) > page.limit else None
    asked = fields(
        Prefix=page.encoded(page.prefix),
        KeyCount=min(len(found), page.limit),
        StartAfter=page.encoded(start),
        ContinuationToken=token,
        NextContinuationToken=last and urlsafe_b64encode(last.encode()).decode(),
    )
    return _objects(call, page, found, asked, _OWNER if query.get("fetch-owner") == "true" else "")


@operations.add(
    "ListObjectVersions", "GET", Level.BUCKET, "versions", *COMMON, "max-keys", "key-marker", "version-id-marker"
)
async def list_versions(call: Call) -> Response:
    page, query = Page(call.request), call.request.query
    key, version = read_name(query.get("key-marker", "")), query.get("version-id-marker", "")
    found = await page.find(call, key, again=bool(key and version), history=True)
    lines = list(islice(_lines(found, f"{call.request.bucket}/{key}", version), page.limit + 1))
    shown, following = lines[: page.limit], ""
    if len(lines) > page.limit:
        last, layer = shown[-1]
        following = fields(
            NextKeyMarker=page.encoded(page.key_of(last.name)),
            NextVersionIdMarker=None if layer is None else id_of(layer),
        )
    return xml_response(
        "ListVersionsResult",
        fields(Name=call.request.bucket, Prefix=page.encoded(page.prefix), MaxKeys=page.limit),
        fields(KeyMarker=page.encoded(key), VersionIdMarker=version),
        following,
        page.head(truncated=bool(following)),
        *(_version(page, one, layer) for one, layer in shown if layer is not None),
        page.folders(one.name for one, layer in shown if layer is None),
    )


def _objects(call: Call, page: Page, found: Sequence[ListingEntry], asked: str, owner: str) -> Response:
    shown = found[: page.limit]
    return xml_response(
        "ListBucketResult",
        fields(Name=call.request.bucket, MaxKeys=page.limit),
        asked,
        page.head(truncated=len(found) > page.limit),
        *[f"<Contents>{_facts(page, one.name, one.layers[0])}{owner}</Contents>" for one in shown if one.layers],
        page.folders(one.name for one in shown if not one.layers),
    )


def _lines(found: Iterable[ListingEntry], name: str, version: str) -> Iterator[tuple[ListingEntry, HistoryItem | None]]:
    """Flatten a listing into its versions, delete markers and common prefixes, resuming after a given version.

    A common prefix is paired with None. If the version no longer exists, all versions of its object are yielded.
    """
    for one in found:
        ids = [id_of(layer) for layer in one.layers] if one.name == name else []
        # The search starts from the end, because several versions may have the id "null".
        listed_before = len(ids) - ids[::-1].index(version) if version in ids else 0
        yield from ((one, layer) for layer in one.layers[listed_before:]) if one.layers else [(one, None)]


def _version(page: Page, listed: ListingEntry, layer: HistoryItem) -> str:
    about = fields(VersionId=id_of(layer), IsLatest=layer is listed.layers[0])
    return element(
        "DeleteMarker" if isinstance(layer, Marker) else "Version", _facts(page, listed.name, layer), about, _OWNER
    )


def _facts(page: Page, name: str, layer: HistoryItem) -> str:
    named = f"<Key>{page.named(name)}</Key><LastModified>{show_time(modified_at(layer))}</LastModified>"
    if isinstance(layer, Marker):
        return named
    return f"{named}<ETag>{etag_of(layer)}</ETag><Size>{layer.size}</Size><StorageClass>STANDARD</StorageClass>"


def _read_token(token: str) -> str:
    try:
        return b64decode(token, b"-_", validate=True).decode()
    except ValueError:
        raise S3Error("InvalidArgument", "This continuation token is not one that a listing gave.") from None
