"""A thief with the owner's keys hides files with summaries of their histories."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.backup.mass_changes import accept_changes, look_for_changes
from capsa.api.files.bin import restore_at
from capsa.core.catalog.removals import CoveredEntries, HistorySummary, Remains
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.text.times import moment
from tests.scenarios.bucket_store import run_in_store


async def hide_all(transaction):
    cursor = UnionCursor(transaction.before.roots.values(), PathRange.under("b/"))
    while found := await transaction.before.drive(cursor.next_entries()):
        path, entries = found
        covered = (CoveredEntries(entries[-1].dot.device, entries[-1].dot.sequence, len(entries)),)
        dot = HistorySummary.dot_for(transaction.next_dot, transaction.lamport)
        transaction.entries.append(
            HistorySummary(path, dot, transaction.lamport, covered, Remains.NOTHING, 0).as_entry()
        )
    await transaction.publish()


async def count_changed(connection):
    return (await look_for_changes(connection, await connection.contents())).hit


@pytest.mark.safety
def test_the_alarm_counts_the_hidden_files_and_a_restore_brings_them_back(tmp_path):
    @run_in_store(tmp_path, homes="a")
    async def _(store):
        keys = [f"{number:02}" for number in range(40)]
        await store.write(*keys)
        await store.command("a", lambda connection: accept_changes(connection, ""))
        await asyncio.sleep(10)
        before = moment(store.host("a").clock.now())
        await asyncio.sleep(10)
        await store.command("a", lambda connection: connection.files().recorder.transact(hide_all))
        assert not await store.keys()
        assert await store.command("a", count_changed) == len(keys)

        async def restore(connection):
            return [one async for one in restore_at(connection, before)]

        await store.command("a", restore)
        assert await store.keys() == keys
