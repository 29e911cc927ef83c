"""When a host tells its load balancer that it is ready."""

from __future__ import annotations

import pytest

from capsa.core.control.status import Standing
from capsa.core.health.readiness import Unreadiness, find_unreadiness


@pytest.mark.parametrize(
    ("standing", "expected"),
    [
        (Standing(), None),
        (Standing(other_hosts=2, alive_nodes=1), None),
        (Standing(other_hosts=2), Unreadiness.CUT_OFF),
        (Standing(other_hosts=4, alive_nodes=1, lacks_quorum=True), Unreadiness.CUT_OFF),
        (Standing(is_caught_up=False), Unreadiness.CATCHING_UP),
        (Standing(has_bad_disk=True), Unreadiness.DISK),
        (Standing(is_expelled=True, other_hosts=2), Unreadiness.EXPELLED),
        (Standing(is_full=True, servers_with_space=2, nodes_with_space=2, wants_copies=True), Unreadiness.FULL),
        (Standing(is_full=True, servers_with_space=1, nodes_with_space=1), Unreadiness.FULL),
        (Standing(is_full=True, servers_with_space=1, nodes_with_space=1, wants_copies=True), None),
        (Standing(is_full=True, nodes_with_space=2, wants_copies=True), None),
        (Standing(is_full=True), None),
        (Standing(is_stopping=True), Unreadiness.STOPPING),
    ],
)
def test_the_state_of_the_node_decides(standing, expected):
    assert find_unreadiness(standing, is_locked=False, has_catalog=True) is expected


def test_a_host_that_cannot_read_the_catalog_is_not_ready():
    assert find_unreadiness(Standing(), is_locked=True, has_catalog=False) is Unreadiness.LOCKED
    assert find_unreadiness(Standing(), is_locked=False, has_catalog=False) is Unreadiness.CATCHING_UP
