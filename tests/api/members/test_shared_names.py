"""A name that fits two members, computers, targets or access keys is refused with their ids, and nothing changes."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest

import capsa
from capsa.api.members.roster import find_nodes
from capsa.api.members.succession import name_successor
from capsa.api.open_home import connection_of
from capsa.api.targets.listing import find_target
from capsa.api.view.access_keys import AccessKeys
from capsa.core.control.status import PeerLine
from capsa.core.ids import NodeId, OwnerId, format_id
from capsa.core.members.member_list import DeviceEntry, MemberEntry
from capsa.core.snapshots.selector import select_snapshots
from capsa.errors import UsageError
from tests.api.household import household
from tests.frontends.cli.inprocess import run, run_well

pytestmark = pytest.mark.safety


async def test_no_operation_chooses_between_two_members_of_one_name(tmp_path):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        async with capsa.AsyncClient(ann.home.root) as client:
            invite = (await client.invite()).invite
            await asyncio.to_thread(capsa.join, invite, tmp_path / "second", name="Bob")
            ids = [one.owner[:12] for one in await client.members() if one.name.lower() == "bob"]
            assert len(ids) == 2
            connection = await connection_of(client, keys=True)
            for operation in (
                partial(client.revoke, "Bob"),
                partial(client.evict, "bob"),
                partial(client.what_if, "Bob"),
                partial(client.read, "@Bob/films/one"),
                partial(name_successor, connection, "Bob"),
            ):
                with pytest.raises(UsageError, match="matches several") as refused:
                    await operation()
                assert all(one in refused.value.hint for one in ids), operation
            assert not any(one.revoked for one in await client.members(revoked=True))
            assert (await client.revoke(ids[1], now=True)).changed


async def test_no_operation_chooses_between_two_computers_of_one_name(tmp_path):
    async with household(tmp_path) as house:
        ann, twin = await house.connect("ann"), await house.recover("twin", name="ann")
        ids = [format_id(one.home.node)[:12] for one in (ann, twin)]
        async with capsa.AsyncClient(ann.home.root) as client:
            with pytest.raises(UsageError, match="matches several") as revocation:
                await client.revoke("ann", stolen=True)
            with pytest.raises(UsageError, match="matches several") as restore:
                await anext(aiter(client.restore_at("today", holder="ann")))
            assert all(one in refused.value.hint for one in ids for refused in (revocation, restore))
            assert (await client.revoke(ids[1], now=True)).device


def test_a_computer_that_is_called_like_another_member_does_not_stand_in_for_them():
    def member(number, name, computer):
        device = DeviceEntry(NodeId(bytes([number + 100]) * 32), computer, 0, revoked=False)
        entry = MemberEntry(OwnerId(bytes([number]) * 32), name, None, 0, (device,), revoked=False)
        return entry, PeerLine(device.node, entry.owner, computer, "", "alive", (), 0, 0, 0.0)

    entries, peers = zip(member(1, "Ben", "laptop"), member(2, "Cleo", "Ben"), strict=True)
    with pytest.raises(UsageError, match="matches several"):
        find_nodes("Ben", peers, entries)
    assert find_nodes("Cleo", peers, entries) == [peers[1]]


def test_a_local_and_a_shared_access_key_of_one_name_are_removed_only_by_id(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    shared = run_well(home, "access", "add", "app", "--all-folders", "--shared").last["id"]
    # Another host may have added the shared key after this one had added its own.
    keys = AccessKeys(home)
    run_well(home, "access", "add", "other", "--all-folders")
    keys.add(replace(keys.remove("other"), name="app"))
    refused = run(home, "access", "remove", "app")
    assert refused.code == 2 and shared in refused.last["error"]["hint"]
    run_well(home, "access", "remove", shared)
    assert [key.name for key in keys.all()] == ["app"]


def test_a_word_that_is_one_targets_name_and_begins_the_id_of_another_is_refused():
    disk, server = SimpleNamespace(id="11112222", name="2026"), SimpleNamespace(id="20261111", name="nas")
    with pytest.raises(UsageError, match="several targets"):
        find_target([disk, server], "2026")
    assert find_target([disk, server], "20261") is server


def test_the_beginning_of_two_snapshot_ids_selects_neither():
    snapshots = [SimpleNamespace(id=f"0123abcd{n}", name="", prefix="", created=n, number=n) for n in (1, 2)]
    with pytest.raises(UsageError, match="means 2 snapshots"):
        select_snapshots("0123abcd", snapshots, "", 10.0)
    assert select_snapshots("0123abcd1", snapshots, "", 10.0) == snapshots[:1]
