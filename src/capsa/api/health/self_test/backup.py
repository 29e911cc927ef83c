"""A small backup and restore by the real commands, in a data directory that is in no network."""

from __future__ import annotations

import os
import random
import stat
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Final

from capsa.api.processes import end_process
from capsa.platform.extended import get_extended, set_extended
from capsa.platform.folders import set_mode
from capsa.platform.processes import start_group
from capsa.platform.programs import python_command
from capsa.platform.status import is_regular_file, read_status

_TAG: Final = b"user.tags"
_TIME_NS: Final = 10**18


async def check_a_folder_is_restored_as_it_was_after_each_backup(place: Path) -> None:
    source = place / "source"
    (source / "inner" / "empty").mkdir(parents=True)
    large = random.Random(0).randbytes(3_000_000)
    for name, content in {"text": b"a\r\nb\n\x1ac", "Grüße 日本": b"", "inner/large": large}.items():
        (source / name).write_bytes(content)
        os.utime(source / name, ns=(_TIME_NS, _TIME_NS))
    set_extended(str(source / "text"), _TAG, b"red")
    set_mode(str(source / "inner" / "large"), stat.S_IRUSR)
    await _capsa(place, "init", "--name", "Test", "--copies", "0", "--no-passphrase")
    for target in ("first", "second"):
        await _capsa(place, "backup", str(source))
        await _capsa(place, "restore", "source", "-o", str(place / target))
        restored, original = _describe(place / target / "source"), _describe(source)
        different = sorted(name for name in {*restored, *original} if restored.get(name) != original.get(name))
        assert not different, f"The {target} restore differs in: {', '.join(different)}"
        # The second backup must notice this change, although it keeps the file's size and modification time.
        (source / "text").write_bytes(b"changed")
        os.utime(source / "text", ns=(_TIME_NS, _TIME_NS))


def _describe(folder: Path) -> dict[str, object]:
    described = dict[str, object]()
    for path in folder.rglob("*"):
        status = read_status(path)
        content = (path.read_bytes(), status.st_mtime_ns) if is_regular_file(path) else None
        described[path.relative_to(folder).as_posix()] = content, status.st_mode, get_extended(str(path), _TAG)
    return described


async def _capsa(place: Path, *words: str) -> None:
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CAPSA_")}
    command = python_command("capsa", "--home", str(place / "data"), *words)
    process = await start_group(*command, env=environment, stdin=DEVNULL, stdout=DEVNULL, stderr=PIPE)
    try:
        said = (await process.communicate())[1].decode(errors="replace").strip()
    finally:
        await end_process(process)
    assert process.returncode == 0, f"capsa {words[0]} exited with status {process.returncode}: {said[-500:]}"
