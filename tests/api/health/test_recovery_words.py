"""The status is not green while the loss of this computer would leave the owner without the keys."""

from __future__ import annotations

import pytest

from capsa.api import AsyncClient
from capsa.api.home.folder import NOT_SHOWN, WORDS_FILE
from tests.api.household import household

pytestmark = pytest.mark.gate


@pytest.mark.parametrize("remedy", ["kit", "second computer"])
async def test_files_are_not_safe_until_the_words_were_shown_or_a_second_computer_has_the_keys(tmp_path, remedy):
    async with household(tmp_path) as house, AsyncClient(root := house.network.root / "ann") as ann:
        (root / WORDS_FILE).write_bytes(NOT_SHOWN)
        assert ((await ann.health()).safety, (await ann.status()).health) == ("empty", "ok")
        await ann.write("a", b"a")
        health, status = await ann.health(), await ann.status()
        assert (health.safety, status.health) == ("working", "degraded")
        assert "not saved yet" in health.sentence and "'capsa kit'" in health.advice
        await (ann.kit() if remedy == "kit" else house.recover("laptop"))
        assert ((await ann.health()).safety, (await ann.health()).advice) == ("safe", "")


async def test_an_upgraded_data_directory_gets_a_reminder_and_stays_green(tmp_path):
    async with household(tmp_path) as house, AsyncClient(root := house.network.root / "ann") as ann:
        (root / WORDS_FILE).unlink()
        await ann.write("a", b"a")
        status = await ann.status()
        assert (status.safety, status.health, status.reasons) == ("safe", "ok", ())
        assert "Make sure that you have your 24 recovery words" in status.advice
        await ann.kit()
        assert not (await ann.status()).advice
