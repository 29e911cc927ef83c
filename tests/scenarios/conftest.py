"""Fixtures of the scenarios."""

from __future__ import annotations

import pytest

from capsa.core.control.packs import AllowedFormats


@pytest.fixture
def unpacked(monkeypatch):
    """Have each file stored in blocks of its own, as a large film is."""

    async def none(link):
        return AllowedFormats()

    monkeypatch.setattr("capsa.client.commit.recorder.ask_allowed_formats", none)
