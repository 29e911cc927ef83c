"""Routes that sign a browser in: a program with the API token requests a one-time link, which the browser opens."""

from __future__ import annotations

from typing import Final, cast

from starlette.responses import HTMLResponse, Response

from capsa.api.web.endpoint import LOCAL_HEADER
from capsa.frontends.http.assets import PAGE_POLICY
from capsa.frontends.http.logins import SESSION_SECONDS, Logins, Session
from capsa.frontends.http.operations import Call, Confidential, Routes
from capsa.frontends.http.problems import problem

_FORWARDING_PAGE: Final = (
    '<!doctype html><meta charset="utf-8"><meta http-equiv="refresh" content="0;url=/"><title>capsa</title>'
)
"""The HTML page that forwards a browser to the web UI without signing it in."""
_SIGNING_IN_PAGE: Final = (
    '<!doctype html><meta charset="utf-8"><meta name="session-key" content="{key}"><title>capsa</title>'
    '<script type="module" src="/login.js"></script><noscript>This page needs JavaScript.</noscript>'
)
"""The HTML page that puts the session's key into the browser's storage, and then forwards to the web UI."""

_HEADERS: Final = {"cache-control": "no-store", "content-security-policy": PAGE_POLICY}

routes = Routes()


class LoginLink(Confidential, frozen=True):
    """The URL path of a one-time sign-in link, which is valid for ten minutes."""

    path: str


class Code(Confidential, frozen=True):
    """The query of a sign-in link."""

    code: str = ""
    """The one-time sign-in code."""


@routes.add("POST", "/api/v1/logins", status=201)
async def make_login(call: Call) -> LoginLink:
    """Create a sign-in link that works once."""
    code = _logins(call).make_code(call.request.headers.get(LOCAL_HEADER, ""))
    return LoginLink(f"/login?code={code}")


@routes.add("GET", "/login", gives="text/html", open=True)
async def log_in(call: Call, query: Code) -> Response:
    """Sign a browser in with the code of a sign-in link."""
    # Link scanners send HEAD before a person follows the link, so that must not use up the code.
    if call.request.method == "HEAD":
        return HTMLResponse(_FORWARDING_PAGE, 200 if _logins(call).is_code(query.code) else 403, headers=_HEADERS)
    session = _logins(call).use_code(query.code)
    if session is None:
        # A browser is sent on to the web UI, which opens if it has a session, and otherwise explains how to sign in.
        if "text/html" in call.request.headers.get("accept", ""):
            return HTMLResponse(_FORWARDING_PAGE, 403, headers=_HEADERS)
        return problem(403, "This link was used before, or is too old.", "Run 'capsa web' for a new one.")
    response = HTMLResponse(_SIGNING_IN_PAGE.format(key=session.key), headers=_HEADERS)
    set_session_cookie(call, response, call.request.app.state.cookie, session)
    return response


def set_session_cookie(call: Call, response: Response, cookie: str, session: Session) -> None:
    """Set the session cookie on a response. `cookie` is the cookie's name."""
    url = call.request.url
    secure = url.scheme == "https" or url.hostname in call.request.app.state.hosts
    response.set_cookie(
        cookie, session.cookie, SESSION_SECONDS, path=session.path, httponly=True, samesite="strict", secure=secure
    )


def _logins(call: Call) -> Logins:
    return cast(Logins, call.request.app.state.logins)
