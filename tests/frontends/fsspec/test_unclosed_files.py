"""A file that a program never closes is reported, and is never taken for a whole one."""

from __future__ import annotations

import errno
import gzip
import io
import json
import os
import subprocess
import sys
import weakref
import zipfile
from contextlib import ExitStack, suppress
from tempfile import SpooledTemporaryFile

import fsspec
import pytest
from fsspec.implementations.zip import ZipFileSystem

import capsa
from capsa.errors import UsageError

# fsspec's `blockcache` leaves its own local file open.
pytestmark = pytest.mark.filterwarnings("ignore:unclosed file:ResourceWarning")

CACHES = ["simplecache", "filecache", "blockcache"]


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("unclosed") / "home"
    capsa.create_home(folder, copies=0)
    return folder


@pytest.fixture
def fs(root):
    file_system = fsspec.filesystem("capsa", home=str(root))
    yield file_system
    file_system.close()


@pytest.mark.parametrize("mode", ["wb", "w"])
def test_a_dropped_file_is_not_stored_and_the_warning_names_the_line(fs, mode):
    with pytest.warns(RuntimeWarning, match="forgotten was not closed, and is not stored") as caught:
        fs.open("forgotten", mode)
    assert [warning.filename for warning in caught] == [__file__]
    assert not fs.exists("forgotten")


class Closing(io.RawIOBase):
    """A wrapper that is written in Python, and inherits its finalizer."""

    def __init__(self, file):
        self.file = file
        self.write = file.write

    def close(self):
        self.file.close()
        super().close()


class WithDel:
    def __init__(self, file):
        self.file = file
        self.write = file.write

    def __del__(self):
        self.file.close()


class WithFinalize:
    def __init__(self, file):
        self.write = file.write
        self.close = weakref.finalize(self, file.close)


HALF_WRITERS = {
    "text": lambda file: io.TextIOWrapper(file, "utf-8").write("half"),
    "buffered": lambda file: io.BufferedWriter(file).write(b"half"),
    "buffered text": lambda file: io.TextIOWrapper(io.BufferedWriter(file), "utf-8").write("half"),
    "gzip": lambda file: gzip.GzipFile("", "wb", fileobj=file).write(b"half"),
    "zip": lambda file: zipfile.ZipFile(file, "w").writestr("one", "half"),
    "zip file system": lambda file: ZipFileSystem(file, mode="w").pipe_file("one", b"half"),
    "IOBase": lambda file: Closing(file).write(b"half"),
    "__del__": lambda file: WithDel(file).write(b"half"),
    "weakref": lambda file: WithFinalize(file).write(b"half"),
}


@pytest.fixture
def cache(request, fs, tmp_path):
    return fsspec.filesystem(request.param, fs=fs, cache_storage=str(tmp_path), skip_instance_cache=True)


@pytest.mark.safety
@pytest.mark.filterwarnings("ignore:unclosed GzipFile:ResourceWarning")
@pytest.mark.parametrize("wrapper", HALF_WRITERS)
def test_a_file_that_only_a_dropped_wrapper_closes_does_not_replace_the_stored_file(fs, wrapper):
    fs.pipe("wrapped", b"whole")
    with pytest.warns(RuntimeWarning, match="wrapped was not closed, and is not stored"):
        HALF_WRITERS[wrapper](fs.open("wrapped", "wb"))
    assert fs.cat("wrapped") == b"whole"


@pytest.mark.safety
def test_a_file_that_the_program_closes_after_its_wrapper_was_dropped_is_stored(fs):
    with fs.open("outlived", "wb") as file:
        json.dump([1], io.TextIOWrapper(file, "utf-8"))
    assert fs.cat("outlived") == b"[1]"


@pytest.mark.safety
def test_a_finalizer_that_the_program_calls_or_that_writes_a_whole_file_stores_it(fs):
    class Journal:
        def __del__(self):
            fs.pipe("journal", b"last words")

    Journal()
    wrapper = WithFinalize(fs.open("finalized", "wb"))
    wrapper.write(b"all")
    wrapper.close()
    assert fs.cat(["journal", "finalized"]) == {"journal": b"last words", "finalized": b"all"}


@pytest.mark.safety
@pytest.mark.parametrize("chain", ["", "simplecache::"])
def test_an_archive_is_stored_as_soon_as_the_program_closes_its_file_system(fs, root, chain):
    name = f"closed{len(chain)}.zip"
    archive = ZipFileSystem(f"{chain}capsa://{name}", mode="w", target_options=options_for(chain, root))
    archive.pipe_file("one", b"all")
    archive.close()
    assert zipfile.ZipFile(io.BytesIO(fs.cat(name))).read("one") == b"all"


def options_for(chain, root):
    return {"capsa": {"home": str(root)}} if chain else {"home": str(root)}


@pytest.mark.safety
@pytest.mark.parametrize("chain", ["", "simplecache::"])
def test_a_dropped_archive_is_not_stored_and_the_hint_of_the_warning_works(fs, root, chain):
    name = f"dropped{len(chain)}.zip"

    def write_member():
        opened = fsspec.open(f"zip://one::{chain}capsa://{name}", "wb", zip={"mode": "w"}, capsa={"home": str(root)})
        with opened as file:
            file.write(b"all")
        return opened

    with pytest.warns(RuntimeWarning, match="ZipFileSystem.*attribute fs"):
        write_member()
    assert not fs.exists(name)
    write_member().fs.close()
    assert zipfile.ZipFile(io.BytesIO(fs.cat(name))).read("one") == b"all"


@pytest.mark.parametrize("cache", ["simplecache"], indirect=True)
def test_a_cached_file_has_its_final_name_for_gzip_to_record_and_leaves_no_draft(fs, cache, tmp_path):
    with fsspec.core.OpenFile(cache, "a.gz", "wb", "gzip") as file:
        file.write(b"all")
    assert b"unfinished" not in fs.cat("a.gz")
    assert not list(tmp_path.glob("unfinished*"))


@pytest.mark.full
@pytest.mark.parametrize(
    ("chain", "name"),
    [
        *(("", name) for name in ("table.csv", "table.csv.gz", "table.csv.zip", "table.parquet")),
        *(("simplecache::", name) for name in ("table.csv", "table.parquet")),
    ],
)
def test_the_files_that_pandas_and_pyarrow_close_are_stored(fs, root, chain, name):
    import pandas

    table = pandas.DataFrame({"row": range(1000)})
    kind = "parquet" if name.endswith("parquet") else "csv"
    path = f"pandas{len(chain)}/{name}"
    options = {"capsa": {"home": str(root)}} if chain else {"home": str(root)}
    getattr(table, f"to_{kind}")(f"{chain}capsa://{path}", index=False, storage_options=options)
    assert getattr(pandas, f"read_{kind}")(f"capsa://{path}", storage_options={"home": str(root)}).equals(table)


@pytest.mark.full
def test_a_parquet_writer_is_stored_only_if_the_program_closes_it(fs):
    import pyarrow
    from pyarrow import dataset, parquet

    table = pyarrow.table({"row": range(1000)})
    parquet.write_table(table, "rows.parquet", filesystem=fs)
    with pytest.warns(RuntimeWarning, match="is not stored"):
        parquet.ParquetWriter("rows.parquet", table.schema, filesystem=fs).write_table(table[:500])
    assert parquet.read_table(io.BytesIO(fs.cat("rows.parquet"))) == table
    dataset.write_dataset(table, "set", format="parquet", filesystem=fs)
    assert parquet.read_table(io.BytesIO(fs.cat("set/part-0.parquet"))) == table


@pytest.mark.safety
@pytest.mark.parametrize("cache", CACHES, indirect=True)
def test_a_cache_neither_stores_nor_returns_a_file_that_was_not_finished(fs, cache):
    fs.pipe("cached", b"whole")
    with pytest.warns(RuntimeWarning, match="cached was not closed, and is not stored"):
        cache.open("cached", "w").write("half")
    with suppress(ZeroDivisionError), cache.open("cached", "w") as file:
        file.write("half")
        raise ZeroDivisionError
    assert fs.cat("cached") == cache.cat_file("cached") == b"whole"


@pytest.mark.safety
@pytest.mark.parametrize("cache", CACHES, indirect=True)
def test_a_cache_stores_a_second_attempt_although_the_first_is_dropped_later(fs, cache):
    first = cache.open("retried", "w")
    first.write("the first attempt")
    with cache.open("retried", "w") as second:
        second.write("second")
    with pytest.warns(RuntimeWarning, match="is not stored"):
        del first
    with cache.open("retried", "ab") as more:
        more.write(b" and more")
    assert fs.cat("retried") == b"second and more"


@pytest.mark.safety
def test_several_cached_files_are_stored_whole_and_only_if_their_block_succeeds(fs, root):
    urls = ["simplecache::capsa://many/a", "simplecache::capsa://many/b"]
    with fsspec.open_files(urls, "wb", capsa={"home": str(root)}) as files:
        for file in files:
            file.write(b"whole")
    with suppress(ZeroDivisionError), fsspec.open_files(urls, "wb", capsa={"home": str(root)}) as files:
        files[0].write(b"half")
        raise ZeroDivisionError
    assert fs.cat("many/*") == {"many/a": b"whole", "many/b": b"whole"}
    with capsa.Client(root) as client:
        assert len(client.history("many/a")) == 1


@pytest.mark.safety
@pytest.mark.parametrize(
    "script",
    [
        "file = fsspec.filesystem('capsa').open('half.json', 'w'); file.write('[1,')",
        "json.dump([1, object()], fsspec.open('capsa://half.json', 'w').open())",
        "file = fsspec.open('simplecache::capsa://half.json', 'w').open(); file.write('[1,')",
    ],
)
def test_a_script_that_ends_in_the_middle_of_a_file_stores_nothing_and_says_so(fs, root, script):
    command = [sys.executable, "-I", "-c", f"import fsspec, json; {script}"]
    environment = {**os.environ, "CAPSA_HOME": str(root)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=100, check=False)
    assert "RuntimeWarning: half.json was not closed, and is not stored" in done.stderr
    assert not fs.exists("half.json")


@pytest.mark.safety
@pytest.mark.parametrize("wrap", [io.BufferedWriter, lambda file: io.TextIOWrapper(file, "utf-8")])
def test_a_file_is_not_stored_if_the_block_of_its_wrapper_fails(fs, wrap):
    fs.pipe("report", b"whole")
    with pytest.raises(ZeroDivisionError), fs.open("report", "wb") as file, wrap(file):
        file.write(b"half")
        raise ZeroDivisionError
    assert fs.cat("report") == b"whole"


@pytest.mark.safety
def test_a_file_is_not_stored_if_the_program_passes_an_error_to_the_exit_stack_of_its_wrapper(fs):
    fs.pipe("stacked", b"whole")
    stack = ExitStack()
    stack.enter_context(io.TextIOWrapper(fs.open("stacked", "wb"), "utf-8")).write("half")
    try:
        raise ZeroDivisionError
    except ZeroDivisionError:
        stack.__exit__(*sys.exc_info())
    assert fs.cat("stacked") == b"whole"


@pytest.mark.safety
def test_a_file_is_not_stored_after_one_of_its_writes_has_failed(fs, monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    file = fs.open("gap", "wb")
    file.write(b"start")
    monkeypatch.setattr(SpooledTemporaryFile, "write", refuse)
    with pytest.raises(OSError, match="No space"):
        file.write(b"end")
    file.close()
    assert not fs.exists("gap")


@pytest.mark.safety
@pytest.mark.parametrize("mode", ["w", "wb"])
@pytest.mark.parametrize("chain", ["", "simplecache::"])
def test_a_transaction_with_a_file_that_is_still_open_changes_nothing_and_raises(fs, root, chain, mode):
    options = {"capsa": {"home": str(root)}} if chain else {"home": str(root)}
    outer, folder = fsspec.url_to_fs(f"{chain}capsa://open{len(chain)}{mode}", **options)
    with pytest.raises(UsageError, match="half was not closed"), outer.transaction:
        outer.pipe(f"{folder}/earlier", b"x")
        file = outer.open(f"{folder}/half", mode)
    assert file.closed
    assert not fs.exists(folder)
    with outer.transaction:
        outer.pipe(f"{folder}/later", b"x")
    assert fs.find(folder) == [f"{folder}/later"]


@pytest.mark.safety
def test_a_transaction_with_a_dropped_file_changes_nothing_and_raises(fs):
    with pytest.raises(UsageError, match="dropped was not closed"), fs.transaction:
        fs.pipe("together/earlier", b"x")
        with pytest.warns(RuntimeWarning, match="is not stored"):
            fs.open("together/dropped", "w")
    assert not fs.exists("together")
