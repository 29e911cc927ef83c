"""A holder counts for a claim part only once it has given a receipt for all of the blocks."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from capsa.core.messages import Claimed
from capsa.errors import FormatError, NotFoundError
from capsa.node.copies import copy_sender
from capsa.node.settings import Timing
from capsa.testing.store_cast import NETWORK, claim_id, claim_part, make_blocks
from tests.node.stubs import stub_context

PART = claim_part(claim_id(0), make_blocks(100, 101))
HOLDER = b"h" * 32


async def share_with_a_holder_that_answers(answer):
    session = SimpleNamespace(peer=SimpleNamespace(node=HOLDER), call=AsyncMock(return_value=Mock(body=answer)))
    links = SimpleNamespace(session=AsyncMock(return_value=session))
    context = stub_context(SimpleNamespace(network=NETWORK, timing=Timing()), entropy=Mock(take=bytes))
    sender = copy_sender.CopySender(context, links, placement=None, fetcher=None, blocks=None, transfers=None)
    await sender.share_part(PART, HOLDER, [0, 1])


async def test_a_part_is_not_shared_without_a_valid_receipt():
    with pytest.raises(FormatError):
        await share_with_a_holder_that_answers(Claimed(receipt=b"no receipt", missing=()))


async def test_a_part_is_not_shared_with_a_holder_that_lacks_a_block(monkeypatch):
    monkeypatch.setattr(copy_sender, "check_receipt", Mock())
    await share_with_a_holder_that_answers(Claimed(receipt=b"valid", missing=()))
    with pytest.raises(NotFoundError):
        await share_with_a_holder_that_answers(Claimed(receipt=b"valid", missing=(1,)))
