"""Fixtures of the scenarios."""

from __future__ import annotations

import pytest

from capsa.client.commit.recorder import Recorder


@pytest.fixture
def unpacked(monkeypatch):
    """Have each file stored in blocks of its own, as a large film is."""

    async def never(recorder):
        return False

    monkeypatch.setattr(Recorder, "may_pack", never)
