"""A computer drops its local copy of content that another computer of the owner has stored, too."""

from __future__ import annotations

import pytest

from capsa.api.home.node_status import ask_status
from tests.scenarios.backups import among  # noqa: F401

pytestmark = pytest.mark.full
SIZE = 300_000


@pytest.mark.parametrize(
    ("copies", "capacity", "is_online", "stays"),
    [
        pytest.param(1, 0, True, False, id="the other computer has enough copies"),
        pytest.param(2, 10**9, True, True, id="this computer holds one of its copies"),
        pytest.param(2, 0, True, True, id="it lacks a copy"),
        pytest.param(1, 0, False, True, id="it cannot be asked"),
    ],
)
def test_shared_content_stays_only_if_the_other_computer_may_need_it(among, copies, capacity, is_online, stays):  # noqa: F811
    @among()
    async def story(net):
        await net.add("laptop", of="ann", capacity=capacity)
        data = await net.put("ann", "first", SIZE, copies=copies)
        await net.health("laptop")  # this fetches the other computer's claims
        if not is_online:
            await net.switch_off("ann")
        await net.put("laptop", "second", data=data, copies=1, local_copy=False)
        size = (await net.at("laptop", lambda home: ask_status(home.link))).size_bytes
        assert size > SIZE if stays else size < SIZE / 4
        assert await net.can_read("laptop", "first") and await net.can_read("laptop", "second")
