"""The routes for the router and for cards. No router is asked here."""

from __future__ import annotations

import pytest


@pytest.mark.full
def test_the_token_sees_the_router_and_cannot_switch_it(site):
    found = site.call("GET", "/router").json
    assert found.pop("sentence")
    assert found == {"map_port": False, "state": "off", "addresses": [], "host": "", "advice": ""}
    assert site.call("PUT", "/router", {"map_port": False}).status == 403


@pytest.mark.full
def test_a_card_is_taken_and_other_text_is_not(site):
    assert site.call("POST", "/card", site.call("GET", "/card").json).json == {"reached": []}
    assert site.call("POST", "/card", {"card": "hello"}).status == 400
