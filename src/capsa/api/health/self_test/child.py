"""A child process for the self-test's process checks. It prints an empty line once it is ready."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from typing import Final

from capsa.platform.programs import python_command
from capsa.platform.signals import on_stop

COMMAND: Final = python_command("capsa.api.health.self_test.child")
_LIFE_SECONDS: Final = 300


async def _serve() -> None:
    asked = asyncio.Event()
    on_stop(lambda name: asked.set(), is_service=True)
    _say("")
    await asyncio.wait_for(asked.wait(), _LIFE_SECONDS)
    _say("in order")


def _say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    if sys.argv[1] == "service":
        asyncio.run(_serve())
    elif sys.argv[1] == "parent":
        subprocess.run([*COMMAND, "service"], stdout=1, check=False)
    else:
        _say(sys.argv[1])
        sys.exit(7)
