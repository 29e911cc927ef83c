"""The contract of starting, ending and limiting processes, on every operating system."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
import time
from subprocess import PIPE

import pytest

from capsa.errors import UsageError
from capsa.platform import processes
from capsa.platform.limits import has_crashed, peak_memory, usable_cores
from capsa.platform.terminal import without_window

starts_processes = pytest.mark.steady
WAIT = "import sys, time; print(flush=True); time.sleep(600)"


def python(code, *arguments):
    return [sys.executable, "-c", code, *arguments]


def run(code):
    return subprocess.run(python(code), capture_output=True, check=False, **without_window())


@starts_processes
@pytest.mark.parametrize("arguments", [["two words", "", "C:\\folder\\", 'a "b"'], ["a&b", "c | d", "<e>", "^", "ü"]])
def test_arguments_pass_through_the_shell_unchanged(arguments):
    command = processes.shell_command(python("import json, sys; print(json.dumps(sys.argv[1:]))", *arguments))
    with processes.start_command(command, stdout=PIPE) as process:
        assert json.loads(process.stdout.read()) == arguments


@starts_processes
def test_a_failure_within_a_pipeline_is_never_a_success():
    fail, succeed = (processes.shell_command(python(code)) for code in ("raise SystemExit(7)", "pass"))
    try:
        process = processes.start_command(f"{fail} | {succeed}")
    except UsageError:
        assert sys.platform == "win32"
    else:
        assert process.wait() == 7


@starts_processes
def test_a_command_is_terminated():
    with processes.start_command(python(WAIT), stdout=PIPE) as process:
        process.stdout.readline()
        processes.terminate(process)
        assert process.wait()


@pytest.mark.parametrize("command", ["a | b", "a || b | c", 'a "x" |b', "a\nb", "a ^^| b"])
def test_what_cmd_would_hide_is_refused(command):
    with pytest.raises(UsageError):
        processes.check_for_cmd(command)


@pytest.mark.parametrize("command", ["a && b || c", 'a "x | y"', "a x^|y", "a > b\n"])
def test_other_commands_are_left_to_cmd(command):
    processes.check_for_cmd(command)


def test_words_are_quoted_for_cmd():
    assert processes.cmd_command(["C:\\Program Files\\x.exe", "a b"]) == '"C:\\Program Files\\x.exe" "a b"'
    assert processes.cmd_command(["x", "%PATH% & y"]) == 'x ^"^%PATH^% ^& y^"'


@starts_processes
def test_a_restart_keeps_the_streams_and_the_arguments():
    again = ["-c", "import sys; print(sys.argv[1])", "two words"]
    done = run(f"from capsa.platform.processes import restart; print('first'); restart({again!r})")
    assert (done.returncode, done.stdout.splitlines()) == (0, [b"first", b"two words"])


@starts_processes
async def test_a_child_notices_the_end_of_its_stdin():
    code = "from capsa.platform.pipes import has_parent_ended as ended; print(ended(0), flush=True); print(ended(600))"
    process = await processes.start_group(*python(code), stdin=PIPE, stdout=PIPE)
    assert (await process.stdout.readline()).strip() == b"False"
    process.stdin.close()
    output, _ = await asyncio.gather(process.stdout.read(), process.wait())
    assert output.strip() == b"True"


@starts_processes
def test_too_much_cpu_time_is_a_crash():
    done = run(
        "from capsa.platform.limits import *\n"
        "allow_open_files(1024, 4096); lower_priority(5); share_one_heap(); confine(2**31)\n"
        "with limit_cpu(600): print('within', flush=True)\n"
        "with limit_cpu(0.05):\n    while True: pass"
    )
    assert done.stdout.strip() == b"within"
    assert has_crashed(done.returncode)


def test_refreshing_keeps_an_unchanged_time_zone():
    before = time.localtime(10**9)
    processes.refresh_time_zone()
    assert time.localtime(10**9) == before


def test_the_peak_of_memory_is_counted_in_bytes():
    used = b"x" * (16 << 20)
    assert len(used) < peak_memory() < 1 << 36


def test_a_process_may_use_some_of_the_cores():
    assert 1 <= usable_cores() <= os.cpu_count()
