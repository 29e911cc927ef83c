"""Who may, while clocks jump and the token changes."""

from __future__ import annotations

import pytest

from capsa.api.runtime import SystemEntropy
from capsa.frontends.http.logins import CODE_SECONDS, SESSION_SECONDS, Logins
from capsa.testing.store_cast import TestClock
from tests.frontends.http.conftest import Site

YEAR = 366 * 86400


def test_a_clock_that_jumps_lengthens_no_login() -> None:
    clock = TestClock()
    logins = Logins(lambda: "token", clock, SystemEntropy())
    code, cookie = logins.make_code(), logins.make_cookie()
    assert logins.is_cookie(cookie)
    clock.time += YEAR  # wrong for a while
    late_code, late_cookie = logins.make_code(), logins.make_cookie()
    assert logins.use_code(code) is None
    assert not logins.is_cookie(cookie)
    clock.time -= YEAR
    assert logins.use_code(late_code) is None
    assert not logins.is_cookie(late_cookie)
    assert logins.is_cookie(cookie)
    clock.time += SESSION_SECONDS
    assert not logins.is_cookie(cookie)
    in_time = logins.make_code()
    clock.time += CODE_SECONDS - 1
    assert logins.use_code(in_time) is not None


@pytest.mark.steady
def test_a_new_token_ends_the_old_one_and_its_logins(site: Site) -> None:
    cookie = site.ask("GET", site.call("POST", "/logins").json["path"]).headers["set-cookie"].partition(";")[0]
    token = site.home / "http.token"
    old = token.read_bytes()
    token.unlink()
    try:
        assert site.call("GET", "/status").status == 401
        assert site.ask("GET", "/api/v1/status", headers={"Cookie": cookie}).status == 401
        made = {"Authorization": f"Bearer {token.read_text().strip()}"}
        assert site.ask("GET", "/api/v1/status", headers=made).status == 200
    finally:
        token.write_bytes(old)
    assert site.call("GET", "/status").status == 200
