"""Authentication of S3 requests: Signature Version 4 in a header, and Version 4 or 2 in a presigned URL or a form.

See AWS's "Authenticating Requests" and "Signing and authenticating REST requests". Version 2 is supported because boto3
uses it for presigned URLs and forms.
"""

from __future__ import annotations

import hmac
import re
from base64 import b64encode
from calendar import timegm
from collections import OrderedDict
from collections.abc import Callable, Iterator, Mapping
from email.utils import parsedate_to_datetime
from hashlib import sha256
from typing import Final
from urllib.parse import quote

from capsa.api.view.access_keys import AccessKeys
from capsa.core.access import AccessKey
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.messages import Request

ALGORITHM: Final = "AWS4-HMAC-SHA256"
UNSIGNED: Final = "UNSIGNED-PAYLOAD"
SKEW_SECONDS: Final = 900
LINK_SECONDS_MAX: Final = 7 * 86400
_REPLAY_GRACE_SECONDS: Final = 10.0
"""The period in which a repeated signature is not rejected as a replay.

A client that signs the same request twice within one second produces the same signature.
"""
_REMEMBERED_MAX: Final = 100_000
_SIGNING_KEYS_MAX: Final = 1024
_SCOPE_MAX: Final = 128
_EMPTY: Final = sha256().hexdigest()
_TIME: Final = re.compile(r"(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z", re.ASCII)
_BLANKS: Final = re.compile(r"[ \t]{2,}|\t")
_OF_VERSION_4: Final = ("Algorithm", "Credential", "Date", "Expires", "SignedHeaders", "Signature")
_OF_VERSION_2: Final = ("AWSAccessKeyId", "Expires", "Signature")
_FIELDS_OF_VERSION_4: Final = ("policy", "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature")
_FIELDS_OF_VERSION_2: Final = ("policy", "awsaccesskeyid", "signature")
_SIGNED_BY_VERSION_2: Final = (
    "acl",
    "cors",
    "location",
    "partNumber",
    "policy",
    "tagging",
    "uploadId",
    "uploads",
    "versionId",
    "versioning",
    "versions",
)
_CHECKSUM_OF_NOTHING: Final = ("x-amz-checksum-crc32", "AAAAAA==")
"""The CRC32 of empty content, which is ignored because the JavaScript SDK adds it to every presigned upload URL."""


class ChunkSigner:
    """Verifies the chained signatures of the chunks of one `aws-chunked` request body."""

    def __init__(self, key: bytes, stamp: str, scope: str, seed: str) -> None:
        self._key = key
        self._place = f"{stamp}\n{scope}"
        self._previous = seed

    def check_chunk(self, digest: str, signature: str) -> None:
        """Verify the signature of the next chunk, given its hexadecimal SHA-256; raise `S3Error` on a mismatch."""
        self._check(f"{ALGORITHM}-PAYLOAD\n{self._place}\n{self._previous}\n{_EMPTY}\n{digest}", signature)

    def check_trailer(self, digest: str, signature: str) -> None:
        """Verify the trailers' signature, given their hexadecimal SHA-256; raise `S3Error` on a mismatch."""
        self._check(f"{ALGORITHM}-TRAILER\n{self._place}\n{self._previous}\n{digest}", signature)

    def _check(self, text: str, signature: str) -> None:
        if not _is_signed_by_version_4(self._key, text, signature):
            raise S3Error("SignatureDoesNotMatch", "The signature of a chunk is wrong.")
        self._previous = signature


class Signatures:
    """Verifies the signatures of S3 requests against the access keys, and rejects replayed writes."""

    def __init__(self, keys: AccessKeys, is_meaningless: Callable[[str, str], bool]) -> None:
        """Create the verifier. `is_meaningless` says whether a query parameter has no effect with an HTTP method."""
        self._keys = keys
        self._is_meaningless = is_meaningless
        self._signing_keys: dict[tuple[str, str], bytes] = {}
        self._done: OrderedDict[int, float] = OrderedDict()
        """The arrival time of each recent successful write, by the hash of its signature, oldest first.

        It detects replays.
        """

    def check(self, request: Request, now: float) -> tuple[AccessKey, ChunkSigner | None]:
        """Authenticate a request that `is_signed`, and return its access key and the verifier for its body's chunks.

        For a presigned URL, there is no verifier. The signature's parameters are removed from the query, and the other
        `x-amz-*` parameters become headers.
        """
        if "authorization" in request.headers:
            return self._check_header(request, now)
        if "X-Amz-Algorithm" in request.query:
            return self._check_presigned_v4(request, now), None
        return self._check_presigned_v2(request, now), None

    def check_form(self, fields: Mapping[str, str]) -> AccessKey:
        """Verify that an access key has signed the policy in a form's fields, and return that key."""
        is_version_4 = "x-amz-credential" in fields or "x-amz-signature" in fields
        needed = _FIELDS_OF_VERSION_4 if is_version_4 else _FIELDS_OF_VERSION_2
        if not any(name in fields for name in needed):
            raise S3Error("AccessDenied", "This form has no signed policy before its file.")
        if missing := [name for name in needed if not fields.get(name)]:
            raise S3Error("InvalidArgument", f"The form needs a field called {missing[0]}, before its file.")
        key = self._find(form_key_id(fields))
        if is_version_4:
            scope = fields["x-amz-credential"].partition("/")[2]
            if fields["x-amz-algorithm"] != ALGORITHM or not _is_scope(scope, fields["x-amz-date"]):
                raise S3Error("InvalidArgument", f"The form must be signed with {ALGORITHM}, for DAY/REGION/s3.")
            is_right = _is_signed_by_version_4(
                self._signing_key(key, scope), fields["policy"], fields["x-amz-signature"]
            )
        else:
            is_right = _is_signed_by_version_2(key, fields["policy"].encode(), fields["signature"])
        if not is_right:
            raise S3Error("SignatureDoesNotMatch", "The signature of this form's policy is wrong.")
        return key

    def note_done(self, request: Request, came: float) -> None:
        """Remember the signature of a successful write, so that an eavesdropper cannot replay the request."""
        if (mark := _replay_id(request)) is not None:
            self._done.setdefault(mark, came)
            while len(self._done) > _REMEMBERED_MAX or (
                self._done and came - next(iter(self._done.values())) > 2 * SKEW_SECONDS
            ):
                self._done.popitem(last=False)

    def _check_header(self, request: Request, now: float) -> tuple[AccessKey, ChunkSigner]:
        algorithm, _, rest = request.headers["authorization"].partition(" ")
        if algorithm != ALGORITHM:
            raise S3Error("InvalidRequest", f"This way of signing is not supported. Please use {ALGORITHM}.")
        given = {name: value for name, _, value in (one.strip().partition("=") for one in rest.split(","))}
        if not given.keys() >= {"Credential", "SignedHeaders", "Signature"}:
            raise S3Error("AuthorizationHeaderMalformed", "The header Authorization is incomplete.")
        if (payload := request.headers.get("x-amz-content-sha256")) is None:
            raise S3Error("InvalidRequest", "The header x-amz-content-sha256 is missing.")
        stamp = request.headers.get("x-amz-date") or _stamp_of(request.headers.get("date", ""))
        if abs(now - _seconds(stamp)) > SKEW_SECONDS:
            raise S3Error("RequestTimeTooSkewed", "This request is too old, or the clocks differ by over 15 minutes.")
        found = self._verify(request, given, stamp, payload, request.query)
        request.signature = given["Signature"]
        if (mark := _replay_id(request)) is not None and now - self._done.get(mark, now) > _REPLAY_GRACE_SECONDS:
            raise S3Error("AccessDenied", "This very request was done before. Sign it again.")
        return found

    def _check_presigned_v4(self, request: Request, now: float) -> AccessKey:
        given = {name: request.query.get(f"X-Amz-{name}", "") for name in _OF_VERSION_4}
        if given["Algorithm"] != ALGORITHM or not all(given.values()):
            raise S3Error("AuthorizationQueryParametersError", "This link lacks a part of its signature.")
        made, lasts = _seconds(given["Date"]), _whole(given["Expires"])
        if not 0 < lasts <= LINK_SECONDS_MAX or not made - SKEW_SECONDS <= now <= made + lasts:
            raise _expired()
        query = {name: value for name, value in request.query.items() if name != "X-Amz-Signature"}
        key, _ = self._verify(request, given, given["Date"], query.get("X-Amz-Content-Sha256", UNSIGNED), query)
        for name in _OF_VERSION_4:
            del request.query[f"X-Amz-{name}"]
        _move_query_to_headers(request)
        return key

    def _check_presigned_v2(self, request: Request, now: float) -> AccessKey:
        identifier, expires, signature = (request.query.pop(name, "") for name in _OF_VERSION_2)
        key = self._find(identifier)
        if not now <= _whole(expires) <= now + LINK_SECONDS_MAX + SKEW_SECONDS:
            raise _expired()
        _move_query_to_headers(request, "content-type", "content-md5")
        headers = request.headers
        query = {name: value for name, value in request.query.items() if not self._is_meaningless(name, request.method)}
        if any(name not in _SIGNED_BY_VERSION_2 and not name.startswith("response-") for name in query):
            raise S3Error("AccessDenied", f"Such a link cannot sign these parameters. Please use {ALGORITHM}.")
        lines = [request.method, headers.get("content-md5", ""), headers.get("content-type", ""), expires]
        lines += [f"{name}:{headers[name]}" for name in sorted(headers) if name.startswith("x-amz-")]
        path = (f"/{request.bucket}".encode() if request.is_virtual else b"") + request.raw_path
        parameters = "&".join(f"{name}={value}" if value else name for name, value in sorted(query.items()))
        text = "\n".join(lines).encode("latin-1") + b"\n" + path + (f"?{parameters}".encode() if query else b"")
        if not _is_signed_by_version_2(key, text, signature):
            raise S3Error("SignatureDoesNotMatch", "The signature of this link is wrong.")
        return key

    def _verify(
        self, request: Request, given: dict[str, str], stamp: str, payload: str, query: dict[str, str]
    ) -> tuple[AccessKey, ChunkSigner]:
        identifier, _, scope = given["Credential"].partition("/")
        key, signed = self._find(identifier), given["SignedHeaders"].split(";")
        if not _is_scope(scope, stamp):
            raise S3Error("AuthorizationHeaderMalformed", "The scope of the credential is not DAY/REGION/s3.")
        must = (name for name in request.headers if name.startswith("x-amz-") and name != "x-amz-content-sha256")
        if unsigned := next((name for name in ("host", *must) if name not in signed), None):
            raise S3Error("AccessDenied", f"The header {unsigned} is not signed.")
        # A client may have signed the `Expect` header, which proxies answer themselves and remove.
        headers = {"expect": "100-continue", **request.headers}
        lines = "".join([f"{name}:{_BLANKS.sub(' ', headers.get(name, ''))}\n" for name in signed])
        pairs = sorted([(quote(name, safe=""), quote(value, safe="")) for name, value in query.items()])
        rest = f"{'&'.join([f'{name}={value}' for name, value in pairs])}\n{lines}\n{given['SignedHeaders']}\n{payload}"
        signing_key = self._signing_key(key, scope)
        for path in _paths(request):
            digest = sha256(b"%b\n%b\n%b" % (request.method.encode(), path, rest.encode("latin-1", "replace")))
            if _is_signed_by_version_4(
                signing_key, f"{ALGORITHM}\n{stamp}\n{scope}\n{digest.hexdigest()}", given["Signature"]
            ):
                return key, ChunkSigner(signing_key, stamp, scope, given["Signature"])
        reason = f"The secret is wrong, or a proxy changed the path or one of the headers {', '.join(signed)}."
        raise S3Error("SignatureDoesNotMatch", reason)

    def _find(self, identifier: str) -> AccessKey:
        if (key := self._keys.find(identifier)) is None:
            raise S3Error(
                "InvalidAccessKeyId", "This computer has no key with this id. 'capsa access list' lists them."
            )
        return key

    def _signing_key(self, key: AccessKey, scope: str) -> bytes:
        if (found := self._signing_keys.get((key.secret, scope))) is None:
            found = f"AWS4{key.secret}".encode()
            for part in scope.split("/"):
                found = hmac.digest(found, part.encode(), "sha256")
            if len(self._signing_keys) >= _SIGNING_KEYS_MAX:
                self._signing_keys.clear()
            self._signing_keys[key.secret, scope] = found
        return found


def is_signed(request: Request) -> bool:
    """Whether a request claims to have a signature in its header or its URL. Nothing is verified."""
    return "authorization" in request.headers or "X-Amz-Algorithm" in request.query or "AWSAccessKeyId" in request.query


def form_key_id(fields: Mapping[str, str]) -> str:
    """Return the id of the access key that a form's fields name; empty if they name none. Nothing is verified."""
    return fields.get("x-amz-credential", "").partition("/")[0] or fields.get("awsaccesskeyid", "")


def claimed_key_id(request: Request) -> str:
    """Return the id of the access key that a request names; empty if it names none. Nothing is verified."""
    if "authorization" in request.headers:
        credential = request.headers["authorization"].partition("Credential=")[2]
    else:
        credential = request.query.get("X-Amz-Credential") or request.query.get("AWSAccessKeyId", "")
    return credential.partition("/")[0]


def _paths(request: Request) -> Iterator[bytes]:
    """Yield the paths that the client may have signed: the raw path, and then its canonical encoding.

    Clients and proxies differ in what they escape.
    """
    yield request.raw_path
    yield quote(request.path).encode()


def _is_signed_by_version_4(key: bytes, text: str, signature: str) -> bool:
    return hmac.compare_digest(hmac.digest(key, text.encode(), "sha256").hex().encode(), signature.encode())


def _is_signed_by_version_2(key: AccessKey, text: bytes, signature: str) -> bool:
    return hmac.compare_digest(b64encode(hmac.digest(key.secret.encode(), text, "sha1")), signature.encode())


def _is_scope(scope: str, stamp: str) -> bool:
    """Whether the scope of a credential is that of S3, on the day of a signature's time."""
    return scope[:9] == f"{stamp[:8]}/" and scope.endswith("/s3/aws4_request") and len(scope) <= _SCOPE_MAX


def _replay_id(request: Request) -> int | None:
    """Return an id for detecting replays of a request, or None for a read or a presigned URL."""
    return hash(request.signature) if request.signature and request.method not in ("GET", "HEAD") else None


def _move_query_to_headers(request: Request, *others: str) -> None:
    """Turn a presigned URL's `x-amz-*` query parameters, and those named in `others`, into headers."""
    for name in [one for one in request.query if one.lower().startswith("x-amz-") or one.lower() in others]:
        header = name.lower(), request.query.pop(name).encode().decode("latin-1")
        if header != _CHECKSUM_OF_NOTHING:
            request.headers.update([header])


def _seconds(stamp: str) -> int:
    try:
        if found := _TIME.fullmatch(stamp):
            return timegm(tuple(map(int, found.groups())))
    except ValueError:
        pass
    raise S3Error("AccessDenied", "This request has no valid x-amz-date or Date.")


def _stamp_of(date: str) -> str:
    try:
        return parsedate_to_datetime(date).strftime("%Y%m%dT%H%M%SZ")
    except ValueError, OverflowError:
        return ""


def _whole(text: str) -> int:
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 15 else 0


def _expired() -> S3Error:
    return S3Error("AccessDenied", "This link has expired, is not valid yet, or would last over seven days.")
