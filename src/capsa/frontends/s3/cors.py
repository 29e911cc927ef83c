"""Cross-origin resource sharing (CORS): a bucket's rules, preflight requests, and the headers of other responses.

The rules only tell browsers which web sites may send requests and read the responses. They grant no access. See
"Elements of a CORS configuration" in the user guide of Amazon S3.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from capsa.api.view.top_folders import change_rules
from capsa.core.catalog.labels import CorsRule
from capsa.core.xml_reader import Element
from capsa.frontends.s3.documents import element, fields, malformed
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.messages import Request, Response, parse_number, xml_response
from capsa.frontends.s3.operations import Call, Level, Operations

_RULES_MAX: Final = 100
_ID_LENGTH_MAX: Final = 255
_METHODS: Final = ("GET", "PUT", "POST", "DELETE", "HEAD")
_ELEMENTS: Final = ("ID", "AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader", "MaxAgeSeconds")
_ORIGIN: Final = re.compile(r"[!-~]+")
_HEADER_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_REQUESTED_HEADERS_MAX: Final = 256
_VARY: Final = {"vary": "Origin, Access-Control-Request-Headers, Access-Control-Request-Method"}

operations = Operations()


@operations.add("GetBucketCors", "GET", Level.BUCKET, "cors")
async def get_cors(call: Call) -> Response:
    if not (rules := (await call.view.rules(call.request.bucket)).cors):
        raise S3Error("NoSuchCORSConfiguration", "This bucket has no CORS configuration.")
    return xml_response("CORSConfiguration", *map(_show_rule, rules))


@operations.add("PutBucketCors", "PUT", Level.BUCKET, "cors")
async def put_cors(call: Call) -> Response:
    cors = parse_configuration(await call.document("CORSConfiguration"))
    await change_rules(call.view, call.request.bucket, lambda rules: replace(rules, cors=cors))
    return Response()


@operations.add("DeleteBucketCors", "DELETE", Level.BUCKET, "cors")
async def delete_cors(call: Call) -> Response:
    await change_rules(call.view, call.request.bucket, lambda rules: replace(rules, cors=()))
    return Response(204)


def parse_configuration(document: Element) -> tuple[CorsRule, ...]:
    """Return the rules in the XML of `PutBucketCors`."""
    if not 0 < len(document.children) <= _RULES_MAX or any(one.name != "CORSRule" for one in document.children):
        raise malformed(f"it must consist of 1 to {_RULES_MAX} CORSRule elements")
    return tuple(map(_parse_rule, document.children))


def _parse_rule(rule: Element) -> CorsRule:
    def texts(name: str) -> tuple[str, ...]:
        return tuple(one.text.strip() for one in rule.each(name))

    if any(one.name not in _ELEMENTS for one in rule.children):
        raise malformed(f"a CORSRule may contain only {', '.join(_ELEMENTS)}")
    age = rule.get("MaxAgeSeconds")
    parsed = CorsRule(
        origins=texts("AllowedOrigin"),
        methods=texts("AllowedMethod"),
        headers=texts("AllowedHeader"),
        exposed=texts("ExposeHeader"),
        max_age=None if age is None else parse_number(age.strip(), "MaxAgeSeconds"),
        id=rule.get("ID") or "",
    )
    _check_rule(parsed)
    return parsed


def _check_rule(rule: CorsRule) -> None:
    if not rule.origins or not rule.methods:
        raise malformed("a CORSRule needs an AllowedOrigin and an AllowedMethod")
    if len(rule.id) > _ID_LENGTH_MAX:
        raise malformed(f"the ID of a CORSRule has {_ID_LENGTH_MAX} characters at most")
    if not set(rule.methods) <= set(_METHODS):
        raise S3Error("InvalidRequest", f"An AllowedMethod is one of {', '.join(_METHODS)}.")
    if not all(map(_ORIGIN.fullmatch, rule.origins)):
        raise S3Error("InvalidRequest", "An AllowedOrigin is written in ASCII without spaces: https://example.net.")
    if not all(map(_HEADER_NAME.fullmatch, (*rule.headers, *rule.exposed))):
        raise S3Error("InvalidRequest", "Each AllowedHeader and ExposeHeader is the name of one header.")
    if any(pattern.count("*") > 1 for pattern in (*rule.origins, *rule.headers)):
        raise S3Error("InvalidRequest", "An AllowedOrigin or AllowedHeader can have one wildcard at most.")


def _show_rule(rule: CorsRule) -> str:
    return element(
        "CORSRule",
        fields(ID=rule.id or None),
        *(fields(AllowedOrigin=one) for one in rule.origins),
        *(fields(AllowedMethod=one) for one in rule.methods),
        *(fields(AllowedHeader=one) for one in rule.headers),
        *(fields(ExposeHeader=one) for one in rule.exposed),
        fields(MaxAgeSeconds=rule.max_age),
    )


def answer_preflight(request: Request, rules: Sequence[CorsRule]) -> Response:
    """Answer the unsigned `OPTIONS` request with which a browser asks whether a web site may send a request.

    The answer depends only on the bucket's rules. The refusal is the same whether the bucket has no matching rule, has
    no rules or does not exist, so that nobody learns which buckets there are.
    """
    if not request.headers.get("origin") or not request.headers.get("access-control-request-method"):
        raise S3Error("BadRequest", "A preflight request needs the headers Origin and Access-Control-Request-Method.")
    if not (granted := _granted(request, rules)):
        raise S3Error("AccessForbidden", "No CORS rule allows this origin, method and headers.", _VARY)
    return Response(200, granted | _VARY)


def response_headers(request: Request, rules: Sequence[CorsRule]) -> dict[str, str]:
    """Return the CORS headers for the response to an authorised request, whether it has succeeded or failed.

    `Vary` is sent even without an origin. A cache would otherwise reuse that response for a cross-origin request.
    """
    return _granted(request, rules) | _VARY if rules else {}


def refusal_headers(request: Request, rules: Sequence[CorsRule]) -> dict[str, str]:
    """Return the CORS headers for a request that was not authenticated. They reveal no more than a preflight does."""
    granted = _granted(request, rules)
    return granted and granted | _VARY


def _granted(request: Request, rules: Sequence[CorsRule]) -> dict[str, str]:
    """Return the `Access-Control-*` headers by the first rule that allows a request; none if no rule does."""
    origin = request.headers.get("origin", "")
    method = request.headers.get("access-control-request-method", request.method)
    listed = request.headers.get("access-control-request-headers", "").lower().split(",")
    names = [name.strip() for name in listed if name.strip()]
    if not _ORIGIN.fullmatch(origin) or len(names) > _REQUESTED_HEADERS_MAX:
        return {}
    rule = next((one for one in rules if _allows(one, origin, method, names)), None)
    if rule is None:
        return {}
    is_public = "*" in rule.origins
    headers = {
        "access-control-allow-origin": "*" if is_public else origin,
        "access-control-allow-credentials": "" if is_public else "true",
        "access-control-allow-methods": ", ".join(rule.methods),
        "access-control-allow-headers": ", ".join(names),
        "access-control-expose-headers": ", ".join(rule.exposed),
        "access-control-max-age": "" if rule.max_age is None else str(rule.max_age),
    }
    return {name: value for name, value in headers.items() if value}


def _allows(rule: CorsRule, origin: str, method: str, header_names: Sequence[str]) -> bool:
    return (
        method in rule.methods
        and _matches_any(rule.origins, origin.lower())
        and all(_HEADER_NAME.fullmatch(name) and _matches_any(rule.headers, name) for name in header_names)
    )


def _matches_any(patterns: Sequence[str], text: str) -> bool:
    """Whether a lowercase text matches one of the patterns, in which one `*` may stand for any characters."""
    for pattern in patterns:
        start, wildcard, end = pattern.lower().partition("*")
        if (text.startswith(start) and text[len(start) :].endswith(end)) if wildcard else text == start:
            return True
    return False
