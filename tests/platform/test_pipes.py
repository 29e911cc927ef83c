"""The contract of pipes and the standard streams, on every operating system."""

from __future__ import annotations

import errno
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from capsa.platform.files import open_file
from capsa.platform.pipes import (
    InterruptibleReader,
    copy_inherited,
    descriptor_of,
    is_reader_gone,
    is_text_pipe,
    open_device,
)
from capsa.platform.terminal import is_null_device, is_terminal

BINARY = b"a\r\nb\n\x1ac"


@pytest.fixture
def pipe():
    reading, writing = os.pipe()
    with os.fdopen(reading, "rb", buffering=0) as reader, os.fdopen(writing, "wb", buffering=0) as writer:
        yield reader, writer


def test_a_pipe_is_read_to_its_end(pipe):
    source = InterruptibleReader(pipe[0].fileno())
    assert not source.is_ready(0)
    pipe[1].write(BINARY)
    assert source.is_ready(600)
    assert source.read(100) == BINARY
    pipe[1].close()
    assert source.is_ready(600)
    assert source.read(100) == b""


def test_a_waiting_read_and_all_later_ones_are_woken(pipe):
    source = InterruptibleReader(pipe[0].fileno())
    with ThreadPoolExecutor(1) as threads:
        waiting = threads.submit(source.read, 100)
        with pytest.raises(TimeoutError):
            waiting.result(0.05)
        source.wake()
        assert waiting.result() == b""
    pipe[1].write(b"late")
    assert source.read(100) == b""


def test_a_file_is_always_ready_and_is_not_inherited(tmp_path):
    (tmp_path / "file").write_bytes(BINARY)
    with os.fdopen(open_file(tmp_path / "file"), "rb") as file:
        source = InterruptibleReader(file.fileno())
        assert source.is_ready(0)
        assert source.read(100) == BINARY
        with pytest.raises(OSError, match=os.strerror(errno.EBADF)):
            copy_inherited(file.fileno())
    assert descriptor_of(str(tmp_path / "file")) is None


def test_a_reader_that_is_gone_is_recognised(pipe):
    pipe[0].close()
    with pytest.raises(OSError, match="Errno") as raised:
        pipe[1].write(b"text")
    assert is_reader_gone(raised.value)
    assert not is_reader_gone(OSError(errno.ENOSPC, "full"))


def test_the_null_device_takes_bytes_and_is_no_terminal():
    with os.fdopen(open_device(os.devnull), "wb") as device:
        device.write(BINARY)
    with Path(os.devnull).open("w") as stream:
        assert not is_terminal(stream)
    assert not is_terminal(None)


@pytest.mark.steady
def test_piped_text_is_utf_8_without_escapes_and_bytes_are_not_translated():
    code = (
        "import os, sys; from capsa.platform import pipes, terminal; terminal.prepare_streams()\n"
        "for stream in (sys.stdout, sys.stderr): print('\\u65e5\\u672c', file=stream, flush=True)\n"
        "os.write(pipes.copy_inherited(1), pipes.InterruptibleReader(0).read(100))\n"
        "terminal.discard_output(sys.stdout); print('forgotten')"
    )
    environment = {name: value for name, value in os.environ.items() if name not in ("PYTHONUTF8", "PYTHONIOENCODING")}
    done = subprocess.run([sys.executable, "-c", code], input=BINARY, capture_output=True, check=True, env=environment)
    assert (done.stdout, done.stderr) == ("日本\n".encode() + BINARY, "日本\n".encode())


def test_the_null_device_is_told_from_a_pipe_and_a_file(tmp_path):
    reader, writer = os.pipe()
    with Path(os.devnull).open("w") as null, os.fdopen(writer, "w") as pipe, (tmp_path / "file").open("w") as file:
        assert [is_null_device(stream) for stream in (null, pipe, file)] == [True, False, False]
    os.close(reader)


def test_neither_a_file_nor_a_pipe_of_python_changes_data(tmp_path):
    with (tmp_path / "file").open("wb") as file:
        assert not is_text_pipe(file.fileno())
    for end in os.pipe():
        assert not is_text_pipe(end)
        os.close(end)
