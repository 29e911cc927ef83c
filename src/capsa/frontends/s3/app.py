"""The ASGI application for S3: it authenticates a request, dispatches it, and sends the response or the error."""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Collection
from contextlib import aclosing, asynccontextmanager
from email.utils import formatdate
from itertools import count
from pathlib import Path
from typing import Final

from starlette.datastructures import Headers
from starlette.types import Receive, Scope, Send

from capsa.api.home.settings import settings_or_defaults
from capsa.api.lifecycle.forecasts import Forecasts
from capsa.api.view.gateway_client import GatewayClient
from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import cors_rules_of
from capsa.core.access import DeniedError
from capsa.core.catalog.labels import CorsRule
from capsa.core.ids import Buffer
from capsa.errors import CapsaError
from capsa.frontends.access_log import ERROR_CODE, KEY_NAME, LOGGED_PATH
from capsa.frontends.http.joined_writes import joining_writes
from capsa.frontends.http.readiness import READINESS_PATH, readiness_response
from capsa.frontends.http.serving import answer
from capsa.frontends.request_metrics import OPERATION, OTHER, requests_of_node
from capsa.frontends.s3 import (
    anonymous,
    buckets,
    cors,
    form_uploads,
    lifecycle,
    listings,
    locks,
    multipart,
    objects,
    parts,
    permissions,
    tags,
)
from capsa.frontends.s3.addressing import HostCheck
from capsa.frontends.s3.documents import DECLARATION, error_document
from capsa.frontends.s3.errors import S3Error, as_s3_error
from capsa.frontends.s3.forms import Form, is_form_upload
from capsa.frontends.s3.messages import Request, Response, bucket_in_host
from capsa.frontends.s3.metrics_route import with_metrics
from capsa.frontends.s3.operations import Call, Table
from capsa.frontends.s3.signatures import ChunkSigner, Signatures, claimed_key_id, form_key_id, is_signed
from capsa.runtime import start_task
from capsa.suppression import suppress_and_log

_log = logging.getLogger(__name__)
_SUBJECTS: Final = (objects, parts, multipart, listings, buckets, permissions, locks, tags, cors, lifecycle)
_TABLE: Final = Table(one for subject in _SUBJECTS for one in subject.operations)


async def serve(root: Path, listener: socket.socket, tls: ssl.SSLContext | None, end_seconds: int) -> None:
    """Serve the S3 API for a data directory until cancelled. Running requests then get `end_seconds` to finish."""
    async with GatewayClient(root) as gateway:
        requests = requests_of_node()
        app = requests.measuring("s3", S3App(gateway, settings_or_defaults(root).http_hosts or ()))
        await answer(with_metrics(app, root, gateway, requests), listener, tls, end_seconds)


class S3App:
    """The ASGI application that serves the S3 API.

    Virtual-hosted-style bucket names work as subdomains of `localhost` and of the names in `hosts`.
    """

    def __init__(self, gateway: GatewayClient, hosts: Collection[str] = ()) -> None:
        self._gateway = gateway
        self._hosts = frozenset(("localhost", *hosts))
        self._host_check = HostCheck(self._hosts)
        self._signatures = Signatures(gateway.access_keys, _TABLE.is_meaningless)
        self._forecasts = Forecasts()
        self._numbers = count(1)
        self._date = 0, ""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if _is_readiness_check(scope, self._hosts):
            await readiness_response(is_ready=await self._gateway.is_ready())(scope, receive, send)
            return
        now, number, request = self._gateway.clock.now(), f"{next(self._numbers):016X}", None
        further: dict[str, str] = {}
        scope[OPERATION] = OTHER
        try:
            response = await self._answer(request := Request(scope, receive, self._hosts), now, further)
        except CapsaError as error:
            response = _refusal(error, number, scope)
        except Exception as error:  # noqa: BLE001 - a failed request must not stop the node
            _log.error("a request of S3 failed", exc_info=error)
            failure = S3Error("InternalError", "Something went wrong in the node. Its log says what.")
            response = _refusal(failure, number, scope)
        headers = response.headers | further
        headers["date"], headers["x-amz-request-id"] = self._date_at(now), number
        if response.pieces is None and response.status not in (204, 304):
            headers.setdefault("content-length", str(len(response.body)))
        if request is None or (not request.is_read and "expect" in request.headers):
            # The client may never send the body, and its next request would then be read as that body.
            headers["connection"] = "close"
        encoded = [(name.encode(), value.encode("latin-1")) for name, value in headers.items()]
        with joining_writes(scope, response.body):
            await send({"type": "http.response.start", "status": response.status, "headers": encoded})
            await send({"type": "http.response.body", "body": response.body, "more_body": response.pieces is not None})
        if response.pieces is not None:
            await _send_pieces(response.pieces, receive, send)

    async def _answer(self, request: Request, now: float, further: dict[str, str]) -> Response:
        """Carry out a request. Headers that belong on an error response too are added to `further`."""
        request.scope[LOGGED_PATH] = f"/{request.name}" if request.key else f"/{request.bucket}"
        if request.method == "OPTIONS":
            request.scope[OPERATION] = "Preflight"
            return cors.answer_preflight(request, await self._cors_rules(request))
        if is_form_upload(request):
            return await self._answer_form(request, now, further)
        if is_signed(request):
            return await self._answer_signed(request, now, further)
        return await self._answer_anonymous(request, further)

    async def _answer_signed(self, request: Request, now: float, further: dict[str, str]) -> Response:
        await self._gateway.load_key(claimed_key_id(request))
        async with self._refusing_with_cors(request, further):
            key, signer = self._signatures.check(request, now)
            request.scope[KEY_NAME] = key.name
            operation = _TABLE.find(request)
            request.scope[OPERATION] = operation.name_for(request)
            view = await self._gateway.objects(key)
            await self._host_check.check(request, view)
        further |= await _cors_headers(request, view)
        response = await operation.run(self._call(request, view, signer))
        self._signatures.note_done(request, now)
        return response

    async def _answer_form(self, request: Request, now: float, further: dict[str, str]) -> Response:
        async with self._refusing_with_cors(request, further):
            form = Form(request)
            await form.read_fields()
            await self._gateway.load_key(form_key_id(form.fields))
            key = self._signatures.check_form(form.fields)
            request.scope[KEY_NAME], request.scope[OPERATION] = key.name, form_uploads.OPERATION_NAME
            put = form_uploads.as_put(request, form, now)
            request.scope[LOGGED_PATH] = f"/{put.name}"
            operation = _TABLE.find(put)
            if operation.name != "PutObject":
                raise S3Error("InvalidRequest", "The address of a form must name only a bucket.")
            view = await self._gateway.objects(key)
            await self._host_check.check(put, view)
        further |= await _cors_headers(request, view)
        return form_uploads.as_post_response(put, form, await operation.run(self._call(put, view)))

    async def _answer_anonymous(self, request: Request, further: dict[str, str]) -> Response:
        async with self._refusing_with_cors(request, further):
            if request.method not in ("GET", "HEAD") or not request.bucket:
                raise anonymous.not_public()
            operation = _TABLE.find(request)
            public = await self._gateway.public_objects(request.bucket)
            if public is None or not anonymous.is_allowed(operation, request, public.policy):
                raise anonymous.not_public()
            request.scope[OPERATION] = operation.name
            granted = await _cors_headers(request, public.view)
            response = await anonymous.run_anonymously(operation, self._call(request, public.view), public.policy)
        further |= granted
        return response

    def _call(self, request: Request, view: ObjectView, signer: ChunkSigner | None = None) -> Call:
        return Call(request, view, self._gateway.uploads, self._forecasts, signer)

    @asynccontextmanager
    async def _refusing_with_cors(self, request: Request, further: dict[str, str]) -> AsyncIterator[None]:
        """Add CORS headers if the request is refused, so that a web page can tell that from a broken connection."""
        try:
            yield
        except S3Error, DeniedError:
            further |= cors.refusal_headers(request, await self._cors_rules(request))
            raise

    async def _cors_rules(self, request: Request) -> tuple[CorsRule, ...]:
        """Return the CORS rules for a request that is not authenticated; none if they cannot be read now."""
        if request.headers.get("origin"):
            with suppress_and_log(CapsaError, reason="Only a request with a signature is told what is wrong."):
                return await self._gateway.cors_rules(request.bucket)
        return ()

    def _date_at(self, now: float) -> str:
        if self._date[0] != int(now):
            self._date = int(now), formatdate(now, usegmt=True)
        return self._date[1]


async def _cors_headers(request: Request, view: ObjectView) -> dict[str, str]:
    if "origin" in request.headers or request.method in ("GET", "HEAD"):
        return cors.response_headers(request, await cors_rules_of(view.sight, request.bucket))
    return {}


def _is_readiness_check(scope: Scope, hosts: Collection[str]) -> bool:
    """Whether a request is for the server's `/readyz`. It is not if it is signed, or has a bucket in its host name."""
    if scope["path"] != READINESS_PATH or scope["method"] not in ("GET", "HEAD") or scope["query_string"]:
        return False
    headers = Headers(scope=scope)
    return "authorization" not in headers and not bucket_in_host(headers.get("host", ""), hosts)


def _refusal(error: CapsaError, number: str, scope: Scope) -> Response:
    refusal = as_s3_error(error)
    scope[ERROR_CODE] = refusal.code
    if refusal.code == "InternalError":
        _log.warning("a request of S3 failed: %s", error.message)
    headers = {"content-type": "application/xml", **refusal.headers}
    return Response(refusal.status, headers, DECLARATION + error_document(refusal, number))


async def _send_pieces(pieces: AsyncGenerator[Buffer], receive: Receive, send: Send) -> None:
    """Stream the rest of a response body until the client disconnects. An error can only abort the connection."""

    async def left() -> None:
        while (await receive())["type"] != "http.disconnect":
            pass

    watching = start_task(left())
    try:
        async with aclosing(pieces):
            async for piece in pieces:
                if watching.done():
                    return
                await send({"type": "http.response.body", "body": piece, "more_body": True})
        await send({"type": "http.response.body", "body": b""})
    except CapsaError as error:
        _log.warning("an answer was cut off: %s", error.message)
    finally:
        watching.cancel()
        await asyncio.wait([watching])
