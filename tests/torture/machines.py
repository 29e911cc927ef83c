"""The machines of a run: the commands that are typed on each, and its node; all of it by `capsa` as it is installed."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import struct
import subprocess
import sys
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from io import BufferedWriter
from pathlib import Path
from typing import Any, Final

from tests.torture.account import Account, WrongError

PORT: Final = 4747
DESCRIPTORS_MAX: Final = 256
_MEMORY_MAX: Final = 256 * 1024 * 1024
"""What a node or a command may ask the system for; it gets no more, whatever it is sent."""
_CAPACITY: Final = 400 * 1024 * 1024
_START_SECONDS: Final = 120.0
_STOP_SECONDS: Final = 60.0
_AGAIN_SECONDS: Final = 1.0
_LAST_WORDS_MAX: Final = 4000


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a command ended: its exit code (negative: the signal that killed it), its JSON lines, what stderr says."""

    code: int
    documents: list[dict[str, Any]]
    stderr: str


class Machine:
    """One machine: its `home` lies on its `disk`, what its user works with on the `desk`.

    `within` are the words that run something in its network; `clock_library` puts clocks wrong (`wrong_clock.c`). The
    node listens by the given `transport`.
    """

    def __init__(
        self, folder: Path, within: Sequence[str], clock_library: Path, account: Account, transport: str
    ) -> None:
        self.name = folder.name
        self.disk = folder / "disk"
        self.home = self.disk / "home"
        self.desk = folder / "desk"
        self.log = folder / "log"
        self.within = within
        self.node: Process | None = None
        """The node's process, from its first line until somebody here ends it."""
        self.commands: set[Process] = set()
        """The commands that run."""
        self._clock = folder / "clock"
        self._clock_library = clock_library
        self._account = account
        self._up = ("up", "--capacity", str(_CAPACITY), "--listen", f"{transport}://0.0.0.0:{PORT}")
        for place in (self.disk, self.desk):
            place.mkdir(parents=True)
        self._clock.write_bytes(bytes(8))
        self.address = self.addresses()[0]

    def addresses(self) -> list[str]:
        """Return all addresses of this machine."""
        [device] = json.loads(self.do("ip", "-json", "-4", "address", "show", "eth0"))
        return [info["local"] for info in device["addr_info"]]

    def set_clock(self, ahead_seconds: float) -> None:
        """Put the wall clock wrong, or right again, for what runs here and for what will."""
        # In place: whoever looked at a file that is shorter for a moment would be ended by SIGBUS.
        with self._clock.open("r+b") as clock:
            clock.write(struct.pack("q", round(ahead_seconds)))

    def do(self, *words: str, stdin: str = "") -> str:
        """Run something in this machine's network, such as `nft`; what it says."""
        done = subprocess.run([*self.within, *words], input=stdin, text=True, check=True, stdout=subprocess.PIPE)
        return done.stdout

    # --- commands --------------------------------------------------------------------------------

    async def capsa(self, *words: str | Path, home: Path | None = None, stdin: str = "") -> Outcome:
        """Run a command to its end, in the home of this machine or another one on it."""
        process = await self._begin(home or self.home, *words, stdin=PIPE, stderr=PIPE)
        self.commands.add(process)
        try:
            out, errors = await process.communicate(stdin.encode())
        finally:
            self.commands.discard(process)
        assert process.returncode is not None
        whole_lines = out.decode().rpartition("\n")[0].splitlines()
        outcome = Outcome(process.returncode, [json.loads(line) for line in whole_lines], errors.decode())
        if has_fault(outcome.stderr):
            raise WrongError(f"capsa {words[0]} on {self.name} met an error of Python: {outcome.stderr}")
        return outcome

    async def ask(self, *words: str | Path, stdin: str = "") -> dict[str, Any]:
        """What a command that must succeed says last."""
        outcome = await self.capsa(*words, stdin=stdin)
        if outcome.code:
            raise WrongError(f"capsa {words[0]} on {self.name} ended with {outcome.code}: {outcome.stderr}")
        return outcome.documents[-1]

    # --- the node --------------------------------------------------------------------------------

    def check_node(self) -> None:
        """`WrongError` if the node has ended by itself."""
        if self.node is not None and self.node.returncode is not None:
            last_words = self.log.read_text()[-_LAST_WORDS_MAX:]
            raise WrongError(f"The node of {self.name} ended by itself, with {self.node.returncode}: {last_words}")

    async def start(self) -> None:
        """Start the node, again and again until it is up, as an init system does: a full disk may keep it from that."""
        async with asyncio.timeout(_START_SECONDS):
            while self.node is None:
                with self.log.open("ab") as log:
                    node = await self._begin(self.home, *self._up, stdin=DEVNULL, stderr=log)
                assert node.stdout is not None
                first = await node.stdout.readline()
                if first and json.loads(first).get("event") == "ready":
                    self.node = node
                else:
                    await node.wait()
                    self._account.note("node that did not start, and was started again")
                    await asyncio.sleep(_AGAIN_SECONDS)

    async def kill(self) -> None:
        """End the node at once."""
        node = self._take_node()
        send_signal(node, signal.SIGKILL)
        await node.wait()

    async def stop(self) -> None:
        """End the node in order."""
        node = self._take_node()
        send_signal(node, signal.SIGTERM)
        async with asyncio.timeout(_STOP_SECONDS):
            code = await node.wait()
        if code:
            raise WrongError(f"The node of {self.name} was to end in order, and ended with {code}.")

    def _take_node(self) -> Process:
        """The node's process, whose end is nobody's fault from now on."""
        self.check_node()
        node, self.node = self.node, None
        assert node is not None
        return node

    async def _begin(self, home: Path, *words: str | Path, stdin: int, stderr: int | BufferedWriter) -> Process:
        limits = ("prlimit", f"--data={_MEMORY_MAX}", f"--nofile={DESCRIPTORS_MAX}")
        command = (Path(sys.executable).with_name("capsa"), "--home", home, "--json")
        kept = {name: value for name, value in os.environ.items() if not name.startswith("CAPSA_")}
        return await asyncio.create_subprocess_exec(
            *(*self.within, *limits, *command, *words),
            stdin=stdin,
            stdout=PIPE,
            stderr=stderr,
            cwd=self.desk,
            env={
                **kept,
                "CAPSA_PASSPHRASE": "",
                "LD_PRELOAD": str(self._clock_library),
                "WRONG_CLOCK": str(self._clock),
            },
        )


def send_signal(process: Process, number: signal.Signals) -> None:
    """Send a signal to a process, unless it has ended.

    `Process.kill` and its kin take the exit code of a process that has just ended, and asyncio then reports 255.
    """
    if process.returncode is None:
        with suppress(ProcessLookupError):
            os.kill(process.pid, number)


def has_fault(said: str) -> bool:
    """Whether what a process said tells of a fault in capsa."""
    return "Traceback" in said or "inside capsa" in said
