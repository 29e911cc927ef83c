"""`invite`: it holds for as long as was asked."""

from __future__ import annotations

from datetime import datetime

import pytest

from capsa.core.members.cards import parse_invite
from tests.faces.cli.inprocess import Capsa


@pytest.mark.parametrize(("options", "seconds"), [([], 48 * 3600), (["--expires", "1h"], 3600)])
def test_an_invite_ends_when_it_was_asked_to_and_as_it_says(alone: Capsa, options: list[str], seconds: int) -> None:
    code, [told] = alone("invite", *options)
    grant = parse_invite(told["invite"]).grant
    assert (code, grant.expires) == (0, grant.created + seconds)
    assert datetime.fromisoformat(told["expires"]).timestamp() == grant.expires
