"""Members on machines of their own: real nodes in network namespaces, whose lines a test cuts, slows and moves."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from tests.walks.lan import Lan, lan

_PATIENCE_SECONDS: Final = 120.0
_ENVIRONMENT: Final = {"CAPSA_PASSPHRASE": ""}
_PARTITION: Final = """
table ip partition {
    chain in { type filter hook input priority filter; ip saddr { OTHERS } drop; }
    chain out { type filter hook output priority filter; ip daddr { OTHERS } drop; }
}
"""


@dataclass
class Host:
    """One machine with one home. `environment` is that of another release, if that runs here."""

    home: Path
    within: Sequence[str]
    environment: Mapping[str, str] = field(default_factory=dict)
    options: tuple[str, ...] = ("--capacity", "1GB", "--http", "off")
    node: subprocess.Popen[bytes] | None = None
    log: Path | None = None
    """Where the node logs; by default, beside its home."""

    def run(self, *words: str | Path, stdin: str = "", home: Path | None = None) -> tuple[int, list[dict[str, Any]]]:
        """Run one command; its exit code and the documents it printed."""
        done = subprocess.run(
            self._command(home or self.home, *map(str, words)),
            input=stdin.encode(),
            capture_output=True,
            check=False,
            timeout=_PATIENCE_SECONDS,
        )
        return done.returncode, [json.loads(line) for line in done.stdout.splitlines()]

    def ask(self, *words: str | Path, stdin: str = "", home: Path | None = None) -> dict[str, Any]:
        """Return the last document of a command, which must succeed."""
        code, told = self.run(*words, stdin=stdin, home=home)
        assert code == 0, f"capsa {' '.join(map(str, words))} on {self.home.name} ended with {code}: {told}"
        return told[-1]

    def up(self, *options: str, home: Path | None = None) -> None:
        """Start the node, and wait until it is ready."""
        with (self.log or self.home.with_name(f"{self.home.name}.log")).open("ab") as log:
            words = ("up", *self.options, *options)
            self.node = subprocess.Popen(self._command(home or self.home, *words), stdout=subprocess.PIPE, stderr=log)
        assert self.node.stdout is not None
        first = json.loads(self.node.stdout.readline())
        assert first["event"] == "ready", first

    def down(self) -> None:
        """Switch the machine off; a repeat does nothing."""
        if self.node is not None:
            self.node.kill()
            self.node.wait()
            assert self.node.stdout is not None
            self.node.stdout.close()
            self.node = None

    def stop(self) -> None:
        """Stop the node as a service manager does, with SIGTERM; it must exit with status 0."""
        assert self.node is not None
        self.node.terminate()
        assert self.node.wait(_PATIENCE_SECONDS) == 0
        self.down()

    def wait(self, question: str, holds: Callable[[dict[str, Any]], object]) -> dict[str, Any]:
        """Ask again and again until the answer is as wanted."""
        give_up = time.monotonic() + _PATIENCE_SECONDS
        while not holds(told := self.ask(question)):
            assert time.monotonic() < give_up, f"{question} on {self.home.name} still says {told}"
        return told

    def alive(self) -> set[str]:
        """Return the names of the nodes that are alive, as this one sees it."""
        return {one["name"] for one in self.ask("peers")["nodes"] if one["state"] == "alive"}

    def sees(self, *names: str) -> None:
        """Wait until exactly these nodes are alive."""
        self.wait("peers", lambda told: {n["name"] for n in told["nodes"] if n["state"] == "alive"} == set(names))

    # --- its line

    def cut(self) -> None:
        """Pull the cable."""
        self._do("ip link set eth0 down")

    def mend(self) -> None:
        """Put the cable back."""
        self._do("ip link set eth0 up", "ip route replace default via 192.168.1.1")

    @contextmanager
    def cut_off_from(self, addresses: Sequence[str]) -> Iterator[None]:
        """Silently drop all packets between this machine and these addresses, until the context is left."""
        rules = _PARTITION.replace("OTHERS", ", ".join(addresses))
        subprocess.run([*self.within, "nft", "-f", "-"], input=rules, text=True, check=True)
        try:
            yield
        finally:
            self._do("nft delete table ip partition")

    def throttle(self, rate: str) -> None:
        """Let out no more than this rate, such as 2mbit."""
        self._do(f"tc qdisc replace dev eth0 root tbf rate {rate} burst 16kb latency 200ms")

    def renumber(self, last: int) -> None:
        """Give the machine another address in place of the one it has."""
        self._do("ip addr flush dev eth0", f"ip addr add 192.168.1.{last}/24 dev eth0")
        self._do("ip route replace default via 192.168.1.1")

    def _do(self, *commands: str) -> None:
        for command in commands:
            subprocess.run([*self.within, *command.split()], check=True)

    def _command(self, home: Path, *words: str) -> list[str]:
        variables = [f"{name}={value}" for name, value in {**_ENVIRONMENT, **self.environment}.items()]
        return [*self.within, "env", *variables, sys.executable, "-m", "capsa", "--home", str(home), "--json", *words]


class Hosts:
    """The machines of a test, all in one street."""

    def __init__(self, folder: Path, street: Lan) -> None:
        self._folder = folder
        self._street = street
        self.all: list[Host] = []

    def add(self, name: str, environment: Mapping[str, str] | None = None) -> Host:
        """Set up one more machine, without a home."""
        host = Host(self._folder / name, self._street.machine(f"{name} at home", {}).within, environment or {})
        self.all.append(host)
        return host


@contextmanager
def hosts(folder: Path) -> Iterator[Hosts]:
    """A street without machines yet; all nodes are gone afterwards."""
    with lan(folder / "machines") as street:
        made = Hosts(folder, street)
        try:
            yield made
        finally:
            for host in made.all:
                host.down()
