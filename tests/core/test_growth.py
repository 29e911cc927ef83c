"""What a later version signs, beside ordinary values: read as far as it can be, kept and passed on as it came."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from capsa.core.catalog.heads import Head
from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.encoding import encode
from capsa.core.gossip.sync import Gossip
from capsa.core.members.roster import Roster
from capsa.core.members.statements import verify_record, verify_statement
from capsa.core.messages import LIST_MAX, Sync
from capsa.core.signatures import decode_signed, encode_signed, sign
from capsa.errors import FormatError
from tests.core.cast import Cast
from tests.core.gossip.cast import exchange, over_the_wire
from tests.core.later_values import GROWN, LARGE, MEMBERSHIP, NETWORK, UNREAD, VECTORS


def read(kind: str, signed: bytes) -> Any:
    """A value without its own bytes and their digest."""
    match kind:
        case "record":
            return verify_record(decode_signed(signed), NETWORK)
        case "head":
            head = Head.parse(signed, NETWORK)
            return [getattr(head, name) for name in Head.__slots__ if name not in ("signed", "digest", "grown")]
        case "claim":
            part = ClaimPart.parse(signed, NETWORK)
            return part.owner, part.home, part.number, part.items
        case _:
            return ReleaseNote.parse(signed, NETWORK).claims


@pytest.mark.parametrize("vector", VECTORS["grown"], ids=lambda vector: str(vector["kind"]))
def test_further_fields_do_not_change_what_is_read(vector: dict[str, str]) -> None:
    plain, signed = bytes.fromhex(vector["plain"]), bytes.fromhex(vector["signed"])
    assert plain != signed
    assert read(vector["kind"], signed) == read(vector["kind"], plain)


@pytest.mark.parametrize("vector", VECTORS["refused"], ids=lambda vector: str(vector["why"]))
def test_another_spelling_and_what_must_be_understood_are_refused(vector: dict[str, str]) -> None:
    with pytest.raises(FormatError):
        read(vector["kind"], bytes.fromhex(vector["signed"]))


def node() -> Gossip[Roster]:
    return Gossip(MEMBERSHIP[0], Roster.evaluate)


def the_first_release_takes(sync: Sync) -> bool:
    """Whether its nodes can read all that they look at: they refuse a whole list for one value that they cannot."""
    for blob in sync.statements:
        verify_statement(decode_signed(blob), NETWORK)
    records = [decode_signed(blob) for blob in sync.records]
    heads = [decode_signed(blob) for blob in sync.heads]
    return all(encode(verify_record(record, NETWORK)) == record.body for record in records) and all(
        len(msgspec.msgpack.decode(head.body)) == 10 for head in heads
    )


@pytest.mark.parametrize("group", ["statements", "records", "heads", "others"])
def test_ordinary_values_live_beside_those_of_a_later_version(group: str) -> None:
    """Whichever field they come in, and whatever stands before them."""
    gossip = node()
    later = (*UNREAD, *GROWN, LARGE)
    sync = Sync(statements=tuple(MEMBERSHIP), others=())
    learned = gossip.absorb(over_the_wire(replace(sync, **{group: (*later, *(getattr(sync, group) or ()))})))
    assert len(gossip.roster.members) == 2
    assert [record.signed for record in gossip.records()] == GROWN[:1]
    assert [head.signed for head in gossip.heads()] == GROWN[1:]
    assert {*map(encode_signed, gossip.statements()), *gossip.others()} == {*MEMBERSHIP, *UNREAD, LARGE}
    assert the_first_release_takes(learned.news())


@pytest.mark.gate
def test_what_is_nonsense_to_ten_nodes_passes_through_them_unchanged() -> None:
    chain: Sequence[Gossip[Roster]] = [node() for _ in range(12)]
    chain[0].absorb(Sync(statements=(*MEMBERSHIP, *UNREAD), others=(*GROWN, LARGE)))
    for one, other in pairwise(chain):
        request = exchange(one, other)
        assert the_first_release_takes(request)
        exchange(one, other, request)
    last = chain[-1]
    assert {*last.others(), *map(encode_signed, last.statements())} == {*MEMBERSHIP, *UNREAD, LARGE}
    assert [*(record.signed for record in last.records()), *(head.signed for head in last.heads())] == GROWN


@pytest.mark.parametrize("vector", VECTORS["unread"], ids=lambda vector: str(vector["why"]))
def test_only_kinds_that_the_first_release_passes_on_go_among_the_statements(vector: dict[str, Any]) -> None:
    gossip = node()
    learned = gossip.absorb(Sync(statements=tuple(MEMBERSHIP), others=(bytes.fromhex(vector["signed"]),)))
    news = learned.news()
    assert (bytes.fromhex(vector["signed"]) in news.statements) == vector["among_statements"]
    assert (news.others == ()) == vector["among_statements"]


@pytest.mark.full
def test_news_fits_a_message_though_it_came_in_other_fields() -> None:
    """Else whoever is told of it would end the session."""
    gossip = node()
    gossip.absorb(Sync(statements=tuple(MEMBERSHIP)))
    device = Cast("olga").device("anna")
    oaths = [encode_signed(sign(device, "oath", NETWORK, bytes([n // 256, n % 256]))) for n in range(LIST_MAX + 10)]
    learned = gossip.absorb(over_the_wire(Sync(statements=tuple(oaths[:600]), heads=tuple(oaths[600:]))))
    assert len(learned.statements) > LIST_MAX
    assert len(over_the_wire(learned.news()).statements) == LIST_MAX
