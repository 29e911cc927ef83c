"""A table that is written in sorted runs answers as a dictionary does, whenever its process ends."""

from __future__ import annotations

import random

import apsw
import pytest

from capsa.errors import NoSpaceError
from capsa.node.state import buffered_table
from capsa.node.state.buffered_table import BufferedTable
from capsa.node.state.database import Database


@pytest.fixture
def database():
    database = Database(apsw.Connection(":memory:"))
    database.script("CREATE TABLE things(name BLOB PRIMARY KEY, thing BLOB NOT NULL) WITHOUT ROWID")
    yield database
    database.close()


def rows(numbers, value=b"value"):
    return {b"%d" % number: value for number in numbers}


def merged(database):
    return dict(database.rows("SELECT * FROM things"))


@pytest.mark.parametrize("seed", range(3))
def test_it_answers_as_a_dictionary_across_merges_and_restarts(database, monkeypatch, seed):
    monkeypatch.setattr(buffered_table, "LOGGED_MAX", 200)
    rng, table, expected = random.Random(seed), BufferedTable(database, "things"), {}
    for _ in range(40):
        some = rows(rng.sample(range(300), rng.choice([1, 5, 100])), rng.randbytes(rng.randrange(4)))
        match rng.randrange(5):
            case 0:
                table = BufferedTable(database, "things")
            case 1:
                table.remove(list(some))
                expected = {name: value for name, value in expected.items() if name not in some}
            case _:
                table.put(some)
                expected |= some
        assert table.find(list(rows(range(300)))) == expected


def test_batches_reach_the_table_together_and_before_it_is_closed(database):
    table = BufferedTable(database, "things")
    for start in range(0, 500, 100):
        table.put(rows(range(start, start + 100)))
    assert (merged(database), table.count()) == ({}, 500)
    table.flush()
    assert (merged(database), table.count()) == (rows(range(500)), 500)


def test_a_full_disk_loses_no_row_and_adds_none(database):
    table, kept = BufferedTable(database, "things"), rows(range(1000), bytes(50))
    table.put(kept)
    database.rows("PRAGMA max_page_count=1")
    for change in (table.flush, lambda: table.put(rows(range(2000)))):
        with pytest.raises(NoSpaceError):
            change()
    for reader in (table, BufferedTable(database, "things")):
        assert reader.find(list(rows(range(2000)))) == kept


@pytest.mark.parametrize("count", [1, 100], ids=["in the table", "in the log"])
def test_a_table_is_empty_only_without_any_row(database, count):
    table = BufferedTable(database, "things")
    assert table.is_empty()
    table.put(rows(range(count)))
    assert not table.is_empty() and not BufferedTable(database, "things").is_empty()
    table.remove(list(rows(range(count))))
    assert table.is_empty()
