"""Lifecycle rules on simulated servers, and on a computer that is alone."""

from __future__ import annotations

import asyncio
import dataclasses
from collections import Counter
from contextlib import nullcontext
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from capsa.api.backup.mass_changes import accept_changes, look_for_changes
from capsa.api.files.bin import list_bin, restore
from capsa.api.lifecycle import passes
from capsa.api.view.guard import BackedUpFolders
from capsa.api.view.top_folders import make_top_folder
from capsa.api.view.uploads import Uploads
from capsa.client.catalog.lifecycle import find_marks
from capsa.client.commit import forks
from capsa.core.access import DeniedError, Right
from capsa.core.catalog.labels import FolderRules, Versioning
from capsa.core.catalog.lifecycle_rules import LifecycleRule, ObjectFilter
from capsa.core.lifecycle.expiry import Lifecycle
from capsa.runtime import TaskGroup
from capsa.testing.swarm.servers.programs import Programs
from capsa.testing.world.inspection import copy_disk
from tests.scenarios.bucket_store import DAY, KEY, TAGS, run_in_store

TWO_DAYS = LifecycleRule("two days", days=2)


@pytest.mark.safety
def test_an_object_expires_into_the_bin_while_its_host_is_lost_and_a_restore_gives_it_its_days_again(tmp_path):
    @run_in_store(tmp_path)
    async def _(store):
        await store.set_rules(TWO_DAYS)
        await store.write("k")
        assert await store.keys_on(0.6, 1, 2) == ["k"]
        await store.cut_power("a")
        await store.settle()
        assert await store.keys_on(2.99, home="b") == ["k"]
        assert await store.keys_on(3.01, home="b") == []

        async def restore_it(connection):
            assert [one.key async for one in list_bin(connection, ("b/",))] == ["b/k"]
            assert len([one async for one in restore(connection, [("b/k",)])]) == 1

        await store.command("c", restore_it)
        assert await store.keys_on(3.5, 4, 5, 6, home="b") == ["k"]
        assert await store.keys_on(7.01, home="b") == []


@pytest.mark.safety
def test_a_wrong_clock_expires_nothing_early_on_the_host_that_expires_or_on_the_one_that_wrote(tmp_path):
    @run_in_store(tmp_path)
    async def _(store):
        await store.set_rules(TWO_DAYS)
        await store.write("right")
        await store.keys_on(0.6, 1)
        store.set_day(-300, "c")
        await store.write("behind", home="c")
        for day, wrong in ((2, 400), (2.99, 3.01)):
            store.set_day(day)
            store.set_day(wrong, "c")
            for home in "ca":
                await store.apply(home)
            assert await store.keys() == ["behind", "right"]
        assert await store.keys_on(3.01) == ["behind"]
        assert await store.keys_on(5.01) == []


@pytest.mark.safety
def test_a_write_by_a_clock_that_is_behind_gets_its_days_although_no_majority_could_mark_them(tmp_path):
    @run_in_store(tmp_path)
    async def _(store):
        await store.set_rules(TWO_DAYS)
        await store.keys_on(0.6)
        await store.cut_power("b")
        await store.settle()
        store.set_day(5.5, "a")
        await store.apply()
        await store.write("behind", home="c")
        assert await store.keys_on(5.6, 6, 7) == ["behind"]
        assert await store.keys_on(8) == []


@pytest.mark.safety
def test_an_upload_does_not_expire_early_if_the_clock_still_showed_the_time_of_the_last_shutdown(tmp_path):
    @run_in_store(tmp_path, "a", servers="")
    async def _(store):
        await store.set_rules(TWO_DAYS)
        await store.write("written on day 20")
        assert await store.keys_on(20.1, 21.1, 22) == ["written on day 20"]
        assert await store.keys_on(23, 24) == []


@pytest.mark.safety
@pytest.mark.parametrize(("homes", "servers"), [("a b", "a"), ("a b c", "a b c")], ids=["laptop", "server"])
def test_an_upload_after_the_first_rule_does_not_expire_early_if_its_hosts_clock_is_behind(tmp_path, homes, servers):
    @run_in_store(tmp_path, homes, servers)
    async def _(store):
        store.set_day(-10, "b")
        await store.set_rules(TWO_DAYS, home="b")
        await store.write("k", home="b")
        await store.stop("b")
        await store.settle()
        assert await store.keys_on(0.6, 1, 2) == ["k"]
        assert await store.keys_on(3, 4) == []


def test_a_key_for_a_subfolder_cannot_set_a_rule_and_leaves_no_mark_in_the_catalog(tmp_path):
    @run_in_store(tmp_path, "a", servers="")
    async def _(store):
        store.programs = Programs(store, Counter(), dataclasses.replace(KEY, folders=("b/logs",)))
        with pytest.raises(DeniedError):
            await store.set_rules(TWO_DAYS)
        assert await store.ask("a", lambda view: find_marks(view.sight.contents)) == []


def test_a_rule_that_is_set_again_after_a_pause_applies_at_once_to_the_uploads_of_that_pause(tmp_path):
    @run_in_store(tmp_path, "a", servers="")
    async def _(store):
        await store.set_rules(TWO_DAYS)
        await store.keys_on(0.6)
        await store.set_rules()
        await store.keys_on(0.7, 5)
        await store.write("old")
        await store.keys_on(19.5)
        await store.write("young")
        await store.set_rules(TWO_DAYS)
        assert await store.keys_on(20, 21) == ["young"]


async def put_while_offline(store, home):
    """Store a file as a command does, so that its modification time says nothing about its age."""
    store.split(home)
    store.start(home)
    await store.grid.put(home, {"b/file": b"content"})
    await store.stop(home)
    store.split()


@pytest.mark.safety
@pytest.mark.parametrize("merger", ["the server", "the restored computer", "a later commit"])
def test_a_file_stored_offline_after_a_restore_from_a_disk_image_does_not_expire_early(tmp_path, merger):
    @run_in_store(tmp_path, "a b", servers="a")
    async def _(store):
        await store.set_rules(TWO_DAYS)
        await store.write("first", home="b")
        image = copy_disk(store.world, store.host("b").disk)
        await store.write("second", home="b")
        await store.write("third", home="b")
        await store.stop("b")
        assert await store.keys_on(0.6, 1, 2, 3, 4, 10) == []
        store.host("b").disk = image
        await put_while_offline(store, "b")
        store.start("b")
        await store.settle()
        if merger == "the restored computer":
            await store.grid.put("b", {"other": b"content"})
            await store.settle()
        await store.stop("b")
        without_merge = patch.object(forks, "next_branch_entries", return_value=[])
        with without_merge if merger == "a later commit" else nullcontext():
            assert await store.keys_on(11) == ["file"]
        assert await store.keys_on(12, 13, 14) == ["file"]
        assert await store.keys_on(16, 17) == []


@pytest.mark.safety
def test_a_file_from_a_long_absent_laptop_does_not_expire_early_when_its_catalog_is_merged(tmp_path):
    @run_in_store(tmp_path, "a b", servers="a")
    async def _(store):
        await store.set_rules(replace(TWO_DAYS, days=50))
        await store.stop("b")
        await store.keys_on(0.6, 1, 2, 20)
        await put_while_offline(store, "b")
        await store.keys_on(60)
        store.start("b")
        await store.settle()
        await store.write("merges the laptop's catalog")
        await store.stop("b")
        assert await store.keys_on(61, 62, 69) == ["file", "merges the laptop's catalog"]
        assert await store.keys_on(112, 113) == []


@pytest.mark.safety
def test_a_lone_computer_expires_nothing_when_its_clock_jumps_ahead_and_goes_on_afterwards(tmp_path):
    @run_in_store(tmp_path, "a", servers="")
    async def _(store):
        await store.set_rules(TWO_DAYS)
        await store.write("k")
        assert await store.keys_on(0.6, 100.2, 100.9, 1.1, 2.1, 3.1) == ["k"]
        next_pass = await store.apply()
        assert await store.keys_on((next_pass - store.first_midnight) / DAY + 0.001) == []


@pytest.mark.safety
@pytest.mark.parametrize("change", ["overwritten", "retagged", "rules removed", "backed up"])
def test_what_changes_after_a_pass_has_found_it_due_does_not_expire(tmp_path, monkeypatch, change):
    async def retag(view):
        await view.set_tags((await view.layers("b/k"))[0], (), Right.DELETE)

    @run_in_store(tmp_path, "a b")
    async def _(store):
        async def apply_amid_change(view):
            async with TaskGroup() as group, view.sight.connection.link.recording:
                group.create_task(passes.apply_rules(view.sight.connection))
                await asyncio.sleep(5)
                match change:
                    case "overwritten":
                        await store.write("k", home="b")
                    case "retagged":
                        await store.ask("b", retag)
                    case "rules removed":
                        await store.set_rules(home="b")
                    case "backed up":
                        monkeypatch.setattr(BackedUpFolders, "_in_settings", lambda _: frozenset({"b/k"}))

        await store.set_rules(replace(TWO_DAYS, filter=ObjectFilter(tags=TAGS)))
        await store.keys_on(0.6)
        await store.write("k", "untouched")
        # The objects are due at the time of day of their first mark, so the last pass commits nothing but the expiry.
        await store.keys_on(1.2, 3.1)
        store.set_day(3.3)
        assert await store.keys() == ["k", "untouched"]
        await store.ask("a", apply_amid_change)
        assert await store.keys() == (["k"] if change in ("overwritten", "retagged") else ["k", "untouched"])


@pytest.mark.safety
def test_a_versioned_object_is_hidden_and_then_removed_with_its_marker_but_not_while_it_is_retained(tmp_path):
    @run_in_store(tmp_path, "a b", versioning=Versioning.ENABLED)
    async def _(store):
        markers = LifecycleRule("markers", removes_lone_markers=True)
        await store.set_rules(replace(TWO_DAYS, noncurrent_days=1), markers)
        await store.write("plain")
        await store.write("retained", retain_until=int(store.first_midnight + 9.5 * DAY))
        assert await store.keys_on(0.6, 1, 3.1) == []
        assert await store.keys_on(4.1, history=True) == ["plain", "plain", "retained", "retained"]
        assert await store.keys_on(5.2, 5.3, 9.4, history=True) == ["retained", "retained"]
        assert await store.keys_on(10.1, 10.2, history=True) == []


@pytest.mark.safety
def test_a_rule_aborts_only_the_uploads_that_are_due_in_its_bucket_and_prefix(tmp_path):
    @run_in_store(tmp_path, "a b")
    async def _(store):
        async def unfinished_on(day):
            await store.keys_on(day)
            return [one.name for one in await store.ask("b", lambda view: Uploads().all(view, ""))]

        await store.ask("a", lambda view: make_top_folder(view, "c", FolderRules()))
        await store.set_rules(LifecycleRule("uploads", filter=ObjectFilter(prefix="x"), upload_days=1))
        for name in (names := ["b/x", "b/y", "c/x"]):
            await store.ask("a", lambda view, name=name: Uploads().begin(view, name, (), 0, None))
        assert await unfinished_on(1) == await unfinished_on(1.9) == names
        assert await unfinished_on(2.1) == names[1:]


@pytest.mark.safety
def test_a_laptop_leaves_expiry_to_the_server_whose_rules_may_have_changed(tmp_path):
    @run_in_store(tmp_path, "a b", servers="a")
    async def _(store):
        await store.write("k")
        await store.set_rules(LifecycleRule("all", date=DAY))
        await store.stop("a")
        assert await store.keys_on(1, 2, 3, home="b") == ["k"]
        await store.stop("b")
        store.start("a")
        await store.settle()
        assert await store.keys_on(4, 5) == []


@pytest.mark.full
def test_a_new_rule_raises_the_alarm_and_its_expiry_raises_none_once_it_is_acknowledged(tmp_path):
    async def count_hits(connection):
        return (await look_for_changes(connection, await connection.contents())).hit

    @run_in_store(tmp_path, "a b")
    async def _(store):
        for day, hits in ((0, 30), (10, 0), (20, 0)):
            await store.write(*(f"{day}/{number}" for number in range(30)))
            await store.set_rules(TWO_DAYS)
            for later in (0.6, 1.7, 2.8):
                await store.keys_on(day + later)
                assert await store.command("a", count_hits) == 0
            assert await store.keys_on(day + 4) == []
            assert await store.command("a", count_hits) == hits
            if hits:
                await store.command("a", lambda connection: accept_changes(connection, ""))
            await store.keys_on(day + 10.5)


@pytest.mark.full
def test_a_pass_without_due_objects_examines_only_the_pages_that_have_changed(tmp_path, monkeypatch):
    examined, next_change = [], Lifecycle.next_change
    monkeypatch.setattr(Lifecycle, "next_change", lambda self, view: examined.append(view) or next_change(self, view))

    @run_in_store(tmp_path, "a", servers="")
    async def _(store):
        await store.write(*(f"{number:04}" for number in range(900)))
        await store.set_rules(replace(TWO_DAYS, days=10))
        await store.keys_on(0.6)
        assert len(examined) == 900
        examined.clear()
        await store.keys_on(1)
        await store.write("0450 more")
        await store.keys_on(2, 3)
        assert 0 < len(examined) < 200
        assert await store.keys_on(11, 12) == ["0450 more"]
