"""What is known before an invite is used: whether the joiner may be a member already."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

import capsa
from capsa.api.members.invite_preview import is_name_taken, try_card, try_invite
from capsa.core.members.admission import is_among
from capsa.core.members.cards import Invite, format_invite, make_card, parse_invite
from capsa.errors import RefusedError
from tests.core.cast import Cast, seed
from tests.node.network import live


@pytest.mark.parametrize(
    ("name", "taken"),
    [("Zoë Li", True), (" zoe\u0308  LI", True), ("Zoe Li", False), ("Zoë", False), ("", False), (" ", False)],
)
def test_names_are_compared_as_people_do(name: str, taken: bool) -> None:
    assert is_among(name, ["", "Zoë Li"]) == taken


@pytest.mark.gate
async def test_asking_for_a_name_leaves_the_invite_unused(tmp_path: Path) -> None:
    """Also for a member who is neither the founder nor on."""
    async with live(tmp_path, "ann ben") as network, capsa.AsyncClient(tmp_path / "ann") as ann:
        await network.down("ben")
        text = (await ann.invite()).invite
        assert [await is_name_taken(parse_invite(text), name) for name in ("BEN", "Cleo")] == [True, False]
        assert len(await ann.members()) == 2
        assert (await asyncio.to_thread(capsa.join, text, tmp_path / "cleo", name="Cleo")).admitted


@pytest.mark.gate
async def test_the_founders_name_is_known_while_no_member_answers(tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "ann", name="Ann")
    async with capsa.AsyncClient(tmp_path / "ann") as ann:
        invite = parse_invite((await ann.invite()).invite)
    assert [await is_name_taken(invite, name) for name in ("ann", "Ben")] == [True, False]


async def test_an_expired_invite_still_tells_the_way() -> None:
    cast = Cast("Olga")
    card = make_card(cast.founding, bytes(32), ())
    text = format_invite(Invite(card, cast.invite("Olga", "Anna", expires=1), seed("invite Olga Anna")))
    with pytest.raises(RefusedError, match="expired"):
        await try_invite(text)
    assert (await try_card(text)).founder == "Olga"
