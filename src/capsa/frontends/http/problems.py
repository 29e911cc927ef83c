"""HTTP error responses as `application/problem+json` (RFC 9457), with the same messages as the command line."""

from __future__ import annotations

import logging
from typing import Final

from msgspec import UNSET, Struct, UnsetType
from starlette.requests import Request
from starlette.responses import Response

from capsa import errors
from capsa.core.access import DeniedError
from capsa.errors import CapsaError
from capsa.frontends.http.buttons import Button, buttons_of
from capsa.frontends.http.operations import TooLongError, as_json, is_from_web_ui
from capsa.frontends.http.strictness import UnsupportedEncodingError

_log = logging.getLogger(__name__)

_STATUSES: Final[tuple[tuple[type[CapsaError], int], ...]] = (
    (TooLongError, 413),
    (UnsupportedEncodingError, 415),
    (errors.UsageError, 400),
    (errors.NotFoundError, 404),
    (errors.SurpriseError, 412),
    (DeniedError, 403),
    (errors.RefusedError, 409),
    (errors.ChangedError, 409),
    (errors.PartialResultError, 409),
    (errors.LockedError, 423),
    (errors.IntegrityError, 502),
    (errors.UnreachableError, 503),
    (errors.BusyError, 503),
    (errors.OverstrainedError, 503),
    (errors.NoSpaceError, 507),
)
"""The HTTP status for each of capsa's error classes; the first match applies."""
_RETRY_SECONDS: Final = 10


class Problem(Struct, frozen=True):
    """The JSON body of an error response (RFC 9457)."""

    title: str
    """The error message, which says what went wrong."""
    status: int
    hint: str = ""
    """Advice on what to do about the error."""
    kind: str = "failed"
    """The machine-readable category of the error, as in the output of `--json`."""
    retryable: bool = False
    """Whether repeating the request may succeed."""
    type: str = "about:blank"
    buttons: tuple[Button, ...] | UnsetType = UNSET
    """Links to the views in which the `hint` can be followed; only in answers to the web UI."""


def problem(status: int, title: str, hint: str = "", kind: str = "failed") -> Response:
    """Return an `application/problem+json` error response with a status, a message and a hint."""
    return as_json(Problem(title, status, hint, kind), status, "application/problem+json")


async def handle_capsa_error(request: Request, error: Exception) -> Response:
    """Convert a `CapsaError` to an error response. For the web UI, the hint names no command-line options."""
    assert isinstance(error, CapsaError)
    return refuse(error, plain=is_from_web_ui(request))


def refuse(error: CapsaError, *, plain: bool = False) -> Response:
    """Return the HTTP error response for one of capsa's errors. `plain` selects the hint's wording for the web UI."""
    found = problem_of(error, plain=plain)
    response = as_json(found, found.status, "application/problem+json")
    if found.status == 503:
        response.headers["retry-after"] = str(_RETRY_SECONDS)
    elif found.status == 415:
        response.headers["accept-encoding"] = "identity"  # RFC 9110, 12.5.3
    return response


def problem_of(error: CapsaError, *, plain: bool = False) -> Problem:
    """Convert one of capsa's errors to the body of an error response. `plain` selects the web UI's hint and buttons."""
    status = next((status for kind, status in _STATUSES if isinstance(error, kind)), 500)
    if not plain:
        return Problem(error.message, status, error.hint, error.kind, error.retryable)
    buttons = buttons_of(error.advice, may_act=False)
    return Problem(error.message, status, error.advice.web, error.kind, error.retryable, buttons=buttons)


async def handle_routing_error(request: Request, error: Exception) -> Response:
    """Return the error response for an unknown path or an unsupported method."""
    status = int(getattr(error, "status_code", 404))
    allowed = getattr(error, "headers", None) or {}
    response = problem(status, "This page does not exist." if status == 404 else "This cannot be done here.")
    response.headers.update(allowed)
    return response


async def handle_unexpected_error(request: Request, error: Exception) -> Response:
    """Log an unexpected exception, and return a 500 response that reveals no details."""
    # The response had already begun, so only the closed connection tells the client about the error.
    if isinstance(error.__cause__, CapsaError):
        _log.warning("an answer was cut off: %s", error.__cause__.message)
    else:
        _log.error("a request failed", exc_info=error)
    return problem(500, "Something went wrong in the node.", "Its log says what.")
