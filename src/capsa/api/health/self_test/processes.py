"""Self-test checks for starting and stopping processes."""

from __future__ import annotations

from pathlib import Path
from subprocess import DEVNULL, PIPE

from capsa.api.health.self_test.child import COMMAND
from capsa.platform import processes
from capsa.platform.limits import has_crashed
from capsa.platform.signals import ask_to_stop


async def check_a_group_ends_with_its_descendants(place: Path) -> None:
    process = await processes.start_group(*COMMAND, "parent", stdin=DEVNULL, stdout=PIPE)
    try:
        assert process.stdout is not None and await process.stdout.readline()
        assert not processes.is_suspended(process.pid)
        processes.kill_group(process)
        # The grandchild inherited the pipe, so the end of the output proves that it was killed too.
        assert await process.stdout.read() == b""
        assert (code := await process.wait()) and not has_crashed(code)
    finally:
        processes.kill_group(process)


async def check_the_shell_reports_the_exit_code(place: Path) -> None:
    process = await processes.start_shell(processes.shell_command([*COMMAND, "said"]), stdin=DEVNULL, stdout=PIPE)
    assert (await process.communicate())[0].strip() == b"said"
    assert process.returncode == 7
    processes.terminate(process)


def check_a_service_is_asked_to_stop(place: Path) -> None:
    with processes.start_detached([*COMMAND, "service"], stdin=DEVNULL, stdout=PIPE) as process:
        try:
            assert process.stdout is not None and process.stdout.readline()
            ask_to_stop(process)
            assert (process.stdout.read().strip(), process.wait()) == (b"in order", 0)
            ask_to_stop(process)
        finally:
            process.kill()
