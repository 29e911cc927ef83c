"""Errors as HTTP tells them: `application/problem+json` (RFC 9457), with the sentences of the command line."""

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
from capsa.frontends.http.operations import TooLongError, as_json, is_from_page
from capsa.frontends.http.strictness import PackedError

_log = logging.getLogger(__name__)

_STATUSES: Final[tuple[tuple[type[CapsaError], int], ...]] = (
    (TooLongError, 413),
    (PackedError, 415),
    (errors.UsageError, 400),
    (errors.NotFoundError, 404),
    (errors.SurpriseError, 412),
    (DeniedError, 403),
    (errors.RefusedError, 409),
    (errors.ChangedError, 409),
    (errors.LockedError, 423),
    (errors.IntegrityError, 502),
    (errors.UnreachableError, 503),
    (errors.BusyError, 503),
    (errors.OverstrainedError, 503),
    (errors.NoSpaceError, 507),
)
"""The first that fits."""
_RETRY_SECONDS: Final = 10


class Problem(Struct, frozen=True):
    """What went wrong: `title` says it in a sentence, `hint` what to do; `kind` and `retryable` as in `--json`."""

    title: str
    status: int
    hint: str = ""
    kind: str = "failed"
    retryable: bool = False
    type: str = "about:blank"
    buttons: tuple[Button, ...] | UnsetType = UNSET
    """Links to the views in which the `hint` can be followed; only in answers to the web UI."""


def problem(status: int, title: str, hint: str = "", kind: str = "failed") -> Response:
    """Return the answer that says so."""
    return as_json(Problem(title, status, hint, kind), status, "application/problem+json")


async def of_capsa(request: Request, error: Exception) -> Response:
    """Answer with what the command line would say; to the page, without its options."""
    assert isinstance(error, CapsaError)
    return refuse(error, plain=is_from_page(request))


def refuse(error: CapsaError, *, plain: bool = False) -> Response:
    """Return the answer to a request that failed of this."""
    found = problem_of(error, plain=plain)
    response = as_json(found, found.status, "application/problem+json")
    if found.status == 503:
        response.headers["retry-after"] = str(_RETRY_SECONDS)
    elif found.status == 415:
        response.headers["accept-encoding"] = "identity"  # RFC 9110, 12.5.3
    return response


def problem_of(error: CapsaError, *, plain: bool = False) -> Problem:
    """Return what HTTP tells of an error; in `plain` words for the page."""
    status = next((status for kind, status in _STATUSES if isinstance(error, kind)), 500)
    if not plain:
        return Problem(error.message, status, error.hint, error.kind, error.retryable)
    buttons = buttons_of(error.advice, may_act=False)
    return Problem(error.message, status, error.advice.web, error.kind, error.retryable, buttons=buttons)


async def of_route(request: Request, error: Exception) -> Response:
    """Answer to a path or a method that does not exist."""
    status = int(getattr(error, "status_code", 404))
    allowed = getattr(error, "headers", None) or {}
    response = problem(status, "This page does not exist." if status == 404 else "This cannot be done here.")
    response.headers.update(allowed)
    return response


async def of_defect(request: Request, error: Exception) -> Response:
    """Answer where the fault is ours, and tell no more of it than that: the log has the rest."""
    if isinstance(error.__cause__, CapsaError):  # it came when a part was sent: only the end of the line can tell
        _log.warning("an answer was cut off: %s", error.__cause__.message)
    else:
        _log.error("a request failed", exc_info=error)
    return problem(500, "Something went wrong in the node.", "Its log says what.")
