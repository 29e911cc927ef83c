"""A record that cannot be read never looks like a missing one, whatever writers do, until it is discarded."""

from __future__ import annotations

import errno
import itertools
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from msgspec import Struct
from msgspec.structs import replace

from capsa.errors import CapsaError
from capsa.stores import health_records
from capsa.stores.health_records import RecordKind, as_json, as_msgpack
from capsa.stores.ownership import write_file


class Count(Struct, frozen=True):
    hit: int = 0


ONE = RecordKind("counts", "count.json", as_json(Count, "hit"))
MANY = RecordKind("numbers", "notes/number-*", as_msgpack(list[int]))


def unreadable(kind, root):
    return [one.file for one in kind.read(root).unreadable]


def test_missing_records_and_drafts_are_no_damage(tmp_path):
    assert not unreadable(ONE, tmp_path) and not unreadable(MANY, tmp_path)
    MANY.put(tmp_path, [1], "a")
    MANY.put(tmp_path, [2], "b")
    MANY.put(tmp_path, None, "b")
    (tmp_path / "notes" / "number-c.new").write_bytes(b"")
    assert MANY.read(tmp_path).records == {"a": [1]} and not unreadable(MANY, tmp_path)


def test_a_field_of_a_later_release_is_no_damage(tmp_path):
    (tmp_path / ONE.file).write_text('{"hit":3,"later":[]}')
    assert ONE.read(tmp_path).records == {"": Count(3)}


@pytest.mark.parametrize("successor", [Count(1), None])
@pytest.mark.parametrize(
    "data",
    [b"", bytes(9), b'{"hit":', b'{"hjt":3}', b"null", b'{"\xff":1}', pytest.param(b'{"a":' + b"[" * 5000, id="deep")],
)
def test_damage_outlasts_writes_until_it_is_discarded(tmp_path, data, successor):
    (tmp_path / ONE.file).write_bytes(data)
    assert unreadable(ONE, tmp_path) == [ONE.file]
    ONE.put(tmp_path, successor)
    assert unreadable(ONE, tmp_path) == [ONE.file] and (tmp_path / "count.json.damaged").read_bytes() == data
    with ONE.discarding(tmp_path):
        assert unreadable(ONE, tmp_path)
    assert not unreadable(ONE, tmp_path) and ONE.get(tmp_path) == successor


@pytest.mark.parametrize(("kind", "name", "record"), [(ONE, "", Count(8)), (MANY, "a", [8, 300])])
def test_every_flipped_bit_is_reported_even_if_the_record_still_parses(tmp_path, kind, name, record):
    kind.put(tmp_path, record, name)
    path = tmp_path / kind.file.replace("*", name)
    intact, written = path.read_bytes(), path.stat().st_mtime_ns
    for bit in range(8 * len(intact)):
        path.write_bytes((int.from_bytes(intact) ^ 1 << bit).to_bytes(len(intact)))
        os.utime(path, ns=(written, written))
        assert unreadable(kind, tmp_path), path.read_bytes()


def test_a_record_that_an_earlier_release_has_replaced_is_no_damage(tmp_path):
    ONE.put(tmp_path, Count(8))
    write_file(tmp_path / ONE.file, b'{"hit":9}')
    assert ONE.read(tmp_path).records == {"": Count(9)}


@pytest.mark.parametrize("size", [0, 16, 20])
def test_a_checksum_that_a_crash_has_cut_short_is_no_damage(tmp_path, size):
    ONE.put(tmp_path, Count(8))
    os.truncate(tmp_path / "checksums" / ONE.file, size)
    assert ONE.read(tmp_path).records == {"": Count(8)}


def test_a_cache_is_unreadable_until_it_is_computed_again(tmp_path):
    cache = replace(ONE, is_cache=True)
    (tmp_path / cache.file).write_bytes(b"")
    assert unreadable(cache, tmp_path)
    cache.put(tmp_path, Count())
    assert not unreadable(cache, tmp_path)


@pytest.mark.parametrize("code", [errno.EIO, errno.EACCES, errno.EMFILE])
def test_a_passing_read_error_loses_nothing(tmp_path, monkeypatch, code):
    def refuse(path):
        raise OSError(code, "refused")

    ONE.put(tmp_path, Count(3))
    with monkeypatch.context() as patch:
        patch.setattr(health_records, "open_file", refuse)
        assert [one.reason for one in ONE.read(tmp_path).unreadable] == ["refused"]
        with pytest.raises(CapsaError, match="cannot be read"):
            ONE.put(tmp_path, Count())
    assert ONE.get(tmp_path) == Count(3) and not unreadable(ONE, tmp_path)


def test_discarding_spares_the_readable_records(tmp_path):
    MANY.put(tmp_path, [1], "a")
    (tmp_path / "notes" / "number-b").mkdir()
    assert unreadable(MANY, tmp_path) == ["notes/number-b"]
    with MANY.discarding(tmp_path):
        pass
    assert [path.name for path in (tmp_path / "notes").iterdir()] == ["number-a"]


def test_a_folder_that_cannot_be_listed_is_reported_and_not_discarded(tmp_path):
    (tmp_path / "notes").write_text("no folder")
    assert unreadable(MANY, tmp_path) == ["notes"]
    with pytest.raises(CapsaError, match="notes cannot be written"), MANY.discarding(tmp_path):
        pass


@pytest.mark.parametrize("survived", range(7))
def test_a_crash_leaves_the_damage_reported_or_the_record_rebuilt(tmp_path, monkeypatch, survived):
    steps = itertools.count()

    def mortal(step):
        def run(*arguments):
            if next(steps) == survived:
                raise KeyboardInterrupt
            step(*arguments)

        return run

    for name in ("replace_file", "remove_file", "sync_folder", "write_file"):
        monkeypatch.setattr(health_records, name, mortal(getattr(health_records, name)))
    (tmp_path / ONE.file).write_bytes(b"")
    with suppress(KeyboardInterrupt):
        ONE.put(tmp_path, Count(1))
        with ONE.discarding(tmp_path):
            ONE.put(tmp_path, Count(2))
    assert unreadable(ONE, tmp_path) or ONE.get(tmp_path) == Count(2)


@pytest.mark.full
def test_concurrent_writers_lose_no_update(tmp_path):
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: MANY.update(tmp_path, lambda old: [*(old or ()), number], "a"), range(40)))
    assert sorted(MANY.get(tmp_path, "a")) == list(range(40))
