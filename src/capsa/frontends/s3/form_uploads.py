"""`PostObject`: the upload of an HTML form is checked against its signed policy, and then stored like a PUT."""

from __future__ import annotations

from collections.abc import Mapping
from copy import copy
from typing import Final
from urllib.parse import quote, urlencode, urlsplit, urlunsplit

from capsa.frontends.s3 import documents, metadata, tags
from capsa.frontends.s3.documents import DECLARATION, document, fields, read_name
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.form_policies import parse_form_policy
from capsa.frontends.s3.forms import Form
from capsa.frontends.s3.messages import Request, Response

OPERATION_NAME: Final = "PostObject"
_FILENAME: Final = "${filename}"
_RENAMED: Final = {"acl": "x-amz-acl"}
_REFUSED: Final = ("x-amz-content-sha256", "x-amz-copy-source", "x-amz-decoded-content-length", "x-amz-trailer")
"""The fields that would, as headers, give the object another content than the form's file."""
_URL_SIGNS: Final = "!#$%&'()*+,/:;=?@[]"


def as_put(request: Request, form: Form, now: float) -> Request:
    """Check an authenticated form against its policy, and return the `PutObject` request that stores its file.

    That request has none of the original headers, because the policy does not cover them.
    """
    values = {name: value.replace(_FILENAME, form.filename) for name, value in form.fields.items()}
    policy = parse_form_policy(form.fields["policy"])
    if not values.get("key"):
        raise S3Error("InvalidArgument", "The form needs a field called key, before its file.")
    if _FILENAME in form.fields["key"] and not form.filename:
        raise S3Error("InvalidArgument", "No file was chosen, or the file has no name.")
    if values.setdefault("bucket", request.bucket) != request.bucket:
        raise S3Error("AccessDenied", "The form's field bucket names another bucket than its address does.")
    policy.check(values, now)
    form.allowed_sizes = policy.sizes
    put = copy(request)
    put.method = "PUT"
    put.key = read_name(values["key"])
    put.headers = {**_headers_in(values), "transfer-encoding": "chunked"}
    put.receive = form.receive_file
    put.is_read = False
    return put


def as_post_response(put: Request, form: Form, stored: Response) -> Response:
    """Turn the response to the request from `as_put` into the response that the form's fields ask for."""
    etag = stored.headers["etag"]
    target = form.fields.get("success_action_redirect") or form.fields.get("redirect", "")
    if redirect := _with_query(
        target.replace(_FILENAME, quote(form.filename)), bucket=put.bucket, key=put.key, etag=etag
    ):
        return Response(303, {**stored.headers, "location": redirect})
    location = _location_of(put)
    headers = {**stored.headers, "location": location}
    match form.fields.get("success_action_status"):
        case "200":
            return Response(200, headers)
        case "201":
            result = document("PostResponse", fields(Location=location, Bucket=put.bucket, Key=put.key, ETag=etag))
            return Response(201, {**headers, "content-type": "application/xml"}, DECLARATION + result)
    return Response(204, headers)


def _headers_in(values: Mapping[str, str]) -> dict[str, str]:
    """Return the headers that a PUT would have in place of a form's fields."""
    headers = {}
    for field, value in values.items():
        name = _RENAMED.get(field, field)
        if name in _REFUSED:
            raise S3Error("InvalidArgument", f"A form cannot have the field {name}.")
        if name == "tagging":
            headers["x-amz-tagging"] = urlencode(tags.parse_tagging(documents.parse(value.encode(), "Tagging")))
        elif name.startswith("x-amz-meta-") or (
            value and (name.startswith("x-amz-") or name in (*metadata.STANDARD, "content-md5"))
        ):
            headers[name] = value.strip(" \t").encode().decode("latin-1")
    return headers


def _location_of(put: Request) -> str:
    path = quote(f"/{put.key}" if put.is_virtual else f"/{put.name}")
    host = dict(put.scope["headers"]).get(b"host", b"")
    return f"{put.scope['scheme']}://{quote(host, safe=':[]')}{path}"


def _with_query(url: str, **parameters: str) -> str:
    """Return a web address with further query parameters; an empty text if it is no such address, as at Amazon."""
    try:
        parts = urlsplit(quote(url, safe=_URL_SIGNS))
    except ValueError:
        return ""
    if parts.scheme not in ("http", "https") or not parts.netloc:
        return ""
    return urlunsplit(
        parts._replace(query="&".join(filter(None, (parts.query, urlencode(parameters, quote_via=quote)))))
    )
