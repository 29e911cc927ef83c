"""A file that a program never closes is reported, and is never taken for a whole one."""

from __future__ import annotations

import errno
import io
import json
import os
import subprocess
import sys
from tempfile import SpooledTemporaryFile

import fsspec
import pytest

import capsa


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


@pytest.mark.gate
def test_a_file_that_a_dropped_wrapper_closes_is_stored_with_a_warning(fs):
    with pytest.warns(RuntimeWarning, match="wrapped was not closed.*may be incomplete"):
        json.dump([1], io.TextIOWrapper(fs.open("wrapped", "wb"), "utf-8"))
    assert fs.cat("wrapped") == b"[1]"


@pytest.mark.safety
@pytest.mark.parametrize(
    "script",
    [
        "file = fsspec.filesystem('capsa').open('half.json', 'w'); file.write('[1,')",
        "json.dump([1, object()], fsspec.open('capsa://half.json', 'w').open())",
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
def test_a_transaction_stores_all_text_of_a_file_that_is_still_open_and_warns(fs):
    fs.start_transaction()
    file = fs.open("open.txt", "w")
    file.write("all of it")
    with pytest.warns(RuntimeWarning, match="may be incomplete"):
        fs.end_transaction()
    assert file.closed
    assert fs.cat("open.txt") == b"all of it"


@pytest.mark.safety
def test_a_dropped_file_does_not_break_off_its_transaction(fs):
    with fs.transaction:
        with pytest.warns(RuntimeWarning, match="is not stored"):
            fs.open("together/dropped", "w")
        fs.pipe("together/later", b"x")
    assert fs.find("together") == ["together/later"]
