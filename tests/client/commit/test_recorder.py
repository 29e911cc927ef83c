"""What a head says of its pages: complete only if all of them have their copies, those of earlier heads as well."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.control import commands as c
from capsa.core.ids import Buffer
from capsa.core.messages import Message, Request
from capsa.net.session import Session
from tests.node.network import live, noise, write


@pytest.mark.gate
@pytest.mark.parametrize("base_complete", [True, False])
async def test_a_head_is_complete_only_if_the_one_it_builds_on_was(
    base_complete: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one, other = write(tmp_path / "one", noise(10)), write(tmp_path / "other", noise(20))
    async with live(tmp_path, "ann", copies=0) as network, network.client("ann") as ann:
        call, ask_on = ann.link.call, ann.link.ask_on
        taken: list[c.HeadLockTaken] = []
        published: list[c.PublishHead] = []

        async def call_where_pages_are_short[M: Message](
            message: Request[M], payload: Sequence[Buffer] = ()
        ) -> tuple[M, memoryview, Session]:
            told, data, session = await call(message, payload)
            if isinstance(told, c.HeadLockTaken):
                taken.append(told)
                told = told if base_complete else replace(told, complete=b"")
            return told, data, session

        async def ask_and_note[M: Message](session: Session, message: Request[M]) -> M:
            if isinstance(message, c.PublishHead):
                published.append(message)
            return await ask_on(session, message)

        await ann.put(one, "one")
        monkeypatch.setattr(ann.link, "call", call_where_pages_are_short)
        monkeypatch.setattr(ann.link, "ask_on", ask_and_note)
        await ann.put(other, "other")
        assert [len(told.complete) for told in taken] == [32]
        [head] = published
        assert (head.complete, len(head.replaced), len(head.releases)) == (
            (True, 0, 1) if base_complete else (False, 1, 0)
        )
        assert len(head.written) == 1
