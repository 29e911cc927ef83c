"""A node takes copies from the moment when it is shown as alive."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.members.statements import NodeRecord, record
from capsa.core.messages import Message, Sync
from capsa.core.signatures import encode_signed
from capsa.net.rpc import Answer
from capsa.net.session import Session
from capsa.node.peers import links
from tests.client.encode.counting import Counting
from tests.node.liar import Liar, lying
from tests.node.network import PATIENCE_SECONDS, ROOMY, live, noise, write


class Reticent(Liar):
    """Sends its record only in the reply to news of a head."""

    async def _handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        body, data = await super()._handle(session, message, payload)
        if isinstance(message, Sync) and isinstance(body, Sync) and message.heads and not message.record_marks:
            values = NodeRecord(self.config.owner, (), ROOMY, ROOMY, "", False, 1, self.config.name)
            body = replace(body, records=(encode_signed(record(self.config.device, self.config.network, values)),))
        return body, data


@pytest.mark.gate
async def test_a_put_uses_a_node_whose_record_came_in_a_reply_to_news(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(links, "_LOOK_AGAIN_SECONDS", PATIENCE_SECONDS)  # a slow machine must not hide a stale list
    source = write(tmp_path / "note.bin", noise(100))
    async with (
        live(tmp_path, "ann", copies=1) as network,
        lying(network, "bob", Counting(network, "bob"), kind=Reticent, announced=False) as bob,
        network.client("ann") as ann,
    ):
        await bob.session("ann")
        assert (await ann.put(source, "note.bin")).durable == 1
        assert await ann.alive() == ["ann", "bob"]
        assert (await ann.put(source, "again.bin")).durable == 2
