"""Copies of the homes of one release, and their nodes."""

from __future__ import annotations

import shutil
import sys
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any

from capsa.frontends.cli.demo.processes import NodeProcess, Outcome
from tests.releases.capsas import TODAY, until
from tests.releases.homes import LAPTOP, lay_out, manifest


def segments(home: Path) -> dict[str, bytes]:
    """Return what the segments of a home hold; zeros behind the last record are none."""
    return {path.name: path.read_bytes().rstrip(b"\0") for path in sorted((home / "store/segments").iterdir())}


class Family:
    """Copies of all homes of a release, by their names, and their nodes, by today's capsa."""

    def __init__(self, release: str, folder: Path) -> None:
        lay_out(release, folder)
        self._folder = folder
        self.wanted = manifest(release)
        self._passphrases: dict[str, str] = self.wanted["passphrases"]
        self.names = list(self._passphrases)
        self.nodes: list[NodeProcess] = []
        # An address of their own: two tests that open the same homes at once must not meet.
        own = "127.84.{}.{}".format(*(1 + byte % 254 for byte in sha256(bytes(folder)).digest()[:2]))
        self._listen = f"tcp://{own if sys.platform == 'linux' else '127.0.0.1'}:0"

    def home(self, name: str) -> Path:
        return self._folder / name

    def run(self, name: str, *words: str | Path) -> Outcome:
        return TODAY.run(self.home(name), *words, passphrase=self._passphrases.get(name, ""))

    def ask(self, name: str, *words: str | Path) -> list[dict[str, Any]]:
        """Return what a command says that must succeed."""
        outcome = self.run(name, *words)
        assert outcome.code == 0, f"capsa {words[0]} in {name} ended with {outcome.code}: {outcome.stderr}"
        return outcome.documents

    def up(self) -> None:
        """Start all nodes, and wait until each sees the others."""
        for name in self.names:
            self._start(name)
        self._meet()

    def join(self, name: str) -> None:
        """Let another member in, by an invite of Ann's laptop."""
        [invited] = self.ask(LAPTOP, "invite")
        TODAY.ask(self.home(name), "join", "--name", name, stdin=invited["invite"])
        self.names.append(name)
        self._start(name)
        self._meet()

    def lose(self, name: str) -> None:
        """A machine burns."""
        self.nodes.pop(self.names.index(name)).kill()
        self.names.remove(name)
        shutil.rmtree(self.home(name))

    def stop(self, name: str) -> None:
        self.nodes.pop(self.names.index(name)).stop()
        self.names.remove(name)

    def _start(self, name: str) -> None:
        there = [word for node in self.nodes for word in ("--peer", node.listen[0])]
        self.nodes.append(TODAY.up(self.home(name), *there, listen=self._listen))

    def _meet(self) -> None:
        for name in self.names:
            until(partial(self._sees_all, name), f"{name} to see the others")

    def _sees_all(self, name: str) -> bool:
        [told] = self.ask(name, "peers")
        return sum(node["state"] == "alive" for node in told["nodes"]) == len(self.names)
