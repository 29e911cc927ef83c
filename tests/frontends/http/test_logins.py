"""Who may, while clocks jump and the token changes."""

from __future__ import annotations

import hmac
import time

import pytest

from capsa.api.runtime import SystemEntropy
from capsa.frontends.http.logins import CODE_SECONDS, SESSION_SECONDS, Logins
from capsa.testing.store_cast import TestClock
from tests.frontends.http.conftest import SignedIn, Site

YEAR = 366 * 86400


def test_a_clock_that_jumps_lengthens_no_login() -> None:
    clock = TestClock()
    logins = Logins(lambda: "token", clock, SystemEntropy())
    code, session = logins.make_code(), logins.make_session()
    assert logins.is_session(session)
    clock.time += YEAR  # wrong for a while
    late_code, late_session = logins.make_code(), logins.make_session()
    assert logins.use_code(code) is None
    assert not logins.is_session(session)
    clock.time -= YEAR
    assert logins.use_code(late_code) is None
    assert not logins.is_session(late_session)
    assert logins.is_session(session)
    clock.time += SESSION_SECONDS
    assert not logins.is_session(session)
    in_time = logins.make_code()
    clock.time += CODE_SECONDS - 1
    assert logins.use_code(in_time) is not None


@pytest.mark.steady
def test_a_new_token_ends_the_old_one_and_its_logins(site: Site) -> None:
    browser = site.sign_in(site.call("POST", "/logins").json["path"])
    assert browser.call("GET", "/status").status == 200
    token = site.home / "http.token"
    old = token.read_bytes()
    token.unlink()
    try:
        assert site.call("GET", "/status").status == 401
        assert browser.call("GET", "/status").status == 401
        made = {"Authorization": f"Bearer {token.read_text().strip()}"}
        assert site.ask("GET", "/api/v1/status", headers=made).status == 200
    finally:
        token.write_bytes(old)
    assert site.call("GET", "/status").status == 200


@pytest.mark.safety
@pytest.mark.parametrize("route", ["/files", "/local/folders?path=/nowhere"])
def test_neither_half_of_a_login_works_without_the_other(site: Site, route: str) -> None:
    browser, other = (site.sign_in(site.local_link()) for _ in range(2))
    name = browser.cookie.partition("=")[0]
    ends = int(time.time()) + 3600
    without_key = hmac.digest(site.token.encode(), f"capsa session until {ends}".encode(), "sha256").hex()
    halves = [
        SignedIn(site, "", browser.cookie),
        SignedIn(site, browser.prefix, ""),
        SignedIn(site, other.prefix, browser.cookie),
        SignedIn(site, "", f"{name}={ends}.{without_key}"),
    ]
    assert [half.call("GET", route).status for half in halves] == [401] * len(halves)
    assert browser.call("GET", route).status not in (401, 403)
    assert browser.prefix.rpartition("/")[2] not in browser.cookie


@pytest.mark.safety
def test_the_cookie_is_sent_only_below_a_path_that_no_answer_reveals_to_others(site: Site) -> None:
    browser = site.sign_in(site.call("POST", "/logins").json["path"])
    key = browser.prefix.rpartition("/")[2]
    assert len(key) >= 32
    for path in ("/", "/login?code=used", "/login.js", "/session/", "/api/v1/status"):
        answer = site.ask("GET", path, headers={"Cookie": browser.cookie, "Accept": "text/html"})
        assert key not in f"{answer.headers}{answer.body!r}"
    assert browser.call("GET", "/status").headers["referrer-policy"] == "no-referrer"


@pytest.mark.steady
def test_a_cookie_of_the_same_name_from_another_port_signs_nobody_out(site: Site) -> None:
    browser = site.sign_in(site.local_link())
    both = f"{browser.cookie}; {browser.cookie.partition('=')[0]}=theirs"
    assert browser.call("GET", "/status", Cookie=both).status == 200
