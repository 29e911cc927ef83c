"""Envelopes and bodies: frozen messages, refused ones, and fields of a later version."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from capsa.core.messages import Hello, Message, Ping, Pong
from capsa.core.wire.envelope import Codec, parse_envelope
from capsa.errors import ProtocolError, UnknownKindError
from tests.core.wire.samples import body
from tests.fuzz.targets.wire import sample
from tests.messages import COMMAND_MESSAGES, PEER_MESSAGES

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[2] / "vectors" / "envelope.json").read_text())
CODEC = Codec(PEER_MESSAGES)


@pytest.mark.parametrize("vector", VECTORS["messages"], ids=lambda vector: vector["kind"])
def test_messages_are_frozen(vector: dict[str, Any]) -> None:
    """Where a kind got further fields since, `written_today` is the same message with these."""
    message = bytes.fromhex(vector["message"])
    envelope = parse_envelope(memoryview(message))
    assert (envelope.type, envelope.request, envelope.payload.hex()) == (
        vector["type"],
        vector["request"],
        vector["payload"],
    )
    decoded = CODEC.decode(envelope)
    assert type(decoded).__name__ == vector["kind"]
    head = CODEC.encode(envelope.type, envelope.request, decoded, len(envelope.payload))
    assert (bytes(head) + bytes(envelope.payload)).hex() == vector.get("written_today", vector["message"])


@pytest.mark.parametrize("vector", VECTORS["must_fail"], ids=lambda vector: vector["why"])
def test_envelopes_that_break_the_rules(vector: dict[str, Any]) -> None:
    with pytest.raises(ProtocolError):
        parse_envelope(memoryview(bytes.fromhex(vector["message"])))


@pytest.mark.parametrize("vector", VECTORS["bodies_must_fail"], ids=lambda vector: vector["why"])
def test_bodies_that_break_the_rules(vector: dict[str, Any]) -> None:
    with pytest.raises(ProtocolError):
        CODEC.decode(body(vector["code"], bytes.fromhex(vector["body"])))


def test_fields_of_a_later_version_are_ignored() -> None:
    assert CODEC.decode(body(Pong.code, msgspec.msgpack.encode([5, "new", {}]))) == Pong(5)


@pytest.mark.parametrize("kind", PEER_MESSAGES)
def test_every_message_and_all_in_it_may_have_further_fields(kind: type[Message]) -> None:
    plain, later = (
        msgspec.msgpack.encode(sample(msgspec.inspect.type_info(kind), *further))
        for further in ((), ("two versions later", {"a": [1]}))
    )
    assert plain != later
    assert CODEC.decode(body(kind.code, later)) == CODEC.decode(body(kind.code, plain))


def test_a_code_that_is_not_ours() -> None:
    with pytest.raises(UnknownKindError):
        CODEC.decode(body(60_000, b"\x90"))
    with pytest.raises(UnknownKindError):
        Codec((Ping,)).decode(body(Pong.code, b"\x90"))


def test_every_message_has_a_code_of_its_own() -> None:
    assert len({message.code for message in PEER_MESSAGES}) == len(PEER_MESSAGES)


def test_no_two_messages_of_a_node_share_a_code() -> None:
    kinds = {*PEER_MESSAGES, *COMMAND_MESSAGES}
    assert len({kind.code for kind in kinds}) == len(kinds)


def test_a_request_names_its_reply_also_before_that_is_defined() -> None:
    assert (Ping.reply_type(), Hello.reply_type()) == (Pong, Hello)
