"""A program that is spoken to over its pipes, with Python in the place of ssh and rclone."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

from capsa.stores.targets.remote.child import STDERR_SIZE_MAX, Child

pytestmark = pytest.mark.full
STUBBORN = "import sys\nwhile True: sys.stdout.write('x' * 65536)"


def python(code, **environment):
    return Child.start([sys.executable, "-c", code], environment)


async def test_a_child_answers_and_exits_at_the_end_of_its_input():
    child = await python("import sys; print(input().upper(), flush=True); sys.stdin.read(); sys.exit(3)")
    child.stdin.write(b"hello\n")
    assert (await child.stdout.readline()).strip() == b"HELLO"
    for _ in range(2):
        await child.close(60)
    assert child.exit_status == 3


async def test_only_the_end_of_stderr_is_kept_and_without_control_characters():
    child = await python(r"import sys; sys.stderr.write('x' * 3_000_000 + '\n\nlast\x1bline\n')")
    await child.close(60)
    noise, last = child.stderr_lines
    assert len(noise) < STDERR_SIZE_MAX and last == "last line"


async def test_a_child_does_not_inherit_the_passphrase(monkeypatch):
    for name in ("CAPSA_PASSPHRASE", "KEPT", "REMOVED"):
        monkeypatch.setenv(name, "1")
    child = await python("import os; print(*os.environ)", ADDED="1", REMOVED=None)
    names = set((await child.stdout.read()).decode().split())
    await child.close()
    assert names & {"CAPSA_PASSPHRASE", "KEPT", "REMOVED", "ADDED"} == {"KEPT", "ADDED"}


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_a_child_that_does_not_exit_is_killed_although_its_pipes_are_full(is_cancelled):
    child = await python(STUBBORN)
    child.stdin.write(bytes(5_000_000))
    await child.stdout.readexactly(1)
    closing = asyncio.create_task(child.close(600 if is_cancelled else 0))
    await asyncio.sleep(0)
    if is_cancelled:
        closing.cancel()
    await asyncio.wait([closing])
    assert child.exit_status


async def test_a_program_in_the_current_folder_is_not_run(monkeypatch):
    monkeypatch.chdir(Path(sys.executable).parent)
    monkeypatch.setenv("PATH", ".")
    monkeypatch.setattr("capsa.platform.programs._USUAL_FOLDERS", ())
    with pytest.raises(FileNotFoundError):
        await Child.start([Path(sys.executable).name])


async def test_a_program_in_the_home_folder_is_found_with_the_path_of_a_service(monkeypatch, tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/own-program").symlink_to(sys.executable)
    monkeypatch.setenv("HOME", str(tmp_path))
    child = await Child.start(["own-program", "--version"])
    await child.close(60)
    assert child.exit_status == 0
