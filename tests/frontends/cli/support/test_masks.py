"""What stays of a text that a person who helps may read."""

from __future__ import annotations

import pytest

from capsa.core.health.event_log import EventLog, Observation, OtherNode
from capsa.core.ids import NodeId, format_id
from capsa.frontends.cli.support.masks import Masker, vocabulary

NODE = NodeId(bytes(range(32)))


@pytest.fixture
def masker() -> Masker:
    return Masker(vocabulary(), ["Zoë", "attic 7"], [NODE])


@pytest.mark.parametrize(
    "text",
    [
        "2026-12-20 18:27:31,800 INFO capsa: The node stopped after 3 s. SIGTERM was received.",
        "The disk failed, and nothing new is stored: No space left on device.",
        "capsa 0.1.0 (commit 0a1b2c3d4e, changed) started",
        "capsa 0.3.0.dev0 (commit 0a1b2c3d4e) started",
        f"node {NODE.hex()[:8]} did not answer when asked for a block",
        "ended a session with tcp://127.0.0.1:4747",
        "capsa.toml is valid.",
    ],
)
def test_what_capsa_says_stays(masker: Masker, text: str) -> None:
    assert masker.text(text) == text


def test_the_same_name_and_address_have_the_same_stand_in(masker: Masker) -> None:
    text = masker.text(
        "Zoë (at tcp://zoes-laptop.example.net:4747/way) left attic 7, and 192.0.2.7 is zoes-laptop.example.net"
    )
    assert text.startswith("name-1 (at tcp://host-1:4747) left name-2, and host-2 is ")
    assert masker.text("Zoë") == "name-1" and masker.text("ws://192.0.2.7:80") == "ws://host-2:80"
    assert masker.text(format_id(NODE)) == format_id(NODE)[:12]


@pytest.mark.parametrize(
    "private",
    [
        *("/home/zoe/node.log", "~/disk", "IMG_20240102.jpg", "20240102.txt", "capsa-notes.md", "Hausverkauf"),
        *("f3a9c2e1d0", "a1b2", "correcthorsebatterystaple", "https://name:word@example.net/disk?node=1"),
        *("capsa-cap:abcd2345abcd2345abcd2345", "node" * 20, "fe80::1ff:fe23:4567:890a", "zoe@example.net"),
    ],
)
def test_what_nobody_foresaw_is_hidden(masker: Masker, private: str) -> None:
    masked = masker.text(f"cannot read {private} now")
    assert private not in masked
    assert masked.startswith("cannot read ") and masked.endswith(" now")
    assert not any(word in masked for word in ("zoe", "example", "2024", "word", "a1b2", "890a"))


def test_a_member_who_is_not_known_and_has_a_common_word_for_a_name_is_hidden(masker: Masker) -> None:
    will, node = OtherNode(NODE, "Will Grant", False, 60.0), Observation()
    seen = [
        node,
        Observation(others=[will]),
        Observation(others=[will], copied={"Will": 10**9}),
        Observation(copied={"Will": 10**9}),
    ]
    diary = EventLog()
    entries = [entry for look in seen for entry in diary.read(look, 0.0)]
    entries += EventLog().read(Observation(others=[will]), 0.0)
    assert len(entries) == 4
    for entry in entries:
        told = masker.text(f"2026-12-20 18:27:31,800 INFO capsa: {entry.text}"), masker.text(entry.text)
        assert not any(word in f"{told} {masker.value(entry.facts)}" for word in ("Will", "Grant"))
    assert "joined the network." in masker.text(entries[0].text)


def test_words_of_docstrings_and_comments_are_not_in_the_vocabulary(tmp_path, monkeypatch) -> None:
    source = '"""Divorce.\n\nLawyer.\n"""\n# Diagnosis.\nSQL = """\nselect\n"""\nlog("Stalled.")\n"""Salary."""\n'
    (tmp_path / "errors.py").write_text(source)
    monkeypatch.setattr("capsa.__file__", str(tmp_path / "__init__.py"))
    assert vocabulary.__wrapped__() & {"divorce", "lawyer", "diagnosis", "stalled", "salary"} == {"stalled"}
