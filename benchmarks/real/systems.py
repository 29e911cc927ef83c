"""capsa, restic and Borg behind the same two verbs, and what a step costs in each."""

from __future__ import annotations

import os
import sqlite3
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from benchmarks.network import HOLDERS, IDLE_SECONDS, founder, meet, members, new_device
from benchmarks.peers.tools import Package, Program, clean_environment, from_conda_forge
from benchmarks.processes import FailedError, Finished, Home, Node, Place, run
from capsa.core.targets.layout import RESERVE


def _from_the_system(requirement: str, folder: Path) -> None:
    raise FailedError("install your system's package borgbackup, or use --without-peers.")


PACKAGES = {
    "restic": Package("restic", "0.18.1", "restic", from_conda_forge, "version"),
    "borg": Package("borgbackup", "1.2.4", "borg", _from_the_system),
}
_LOGS = "logs, not counted"
_LOOK_SECONDS = 0.5
_QUIET_CPU_SECONDS = 0.04
"""The most that four idle nodes use between two looks."""
_LOOKS_MAX = 60


@dataclass(frozen=True, slots=True)
class Cost:
    """What a step took: growth in bytes and CPU seconds by their parts, the largest process, and the command's time."""

    growth: dict[str, int]
    cpu: dict[str, float]
    peak_bytes: int
    seconds: float
    written_bytes: int = 0

    @property
    def stored(self) -> int:
        """Growth without SQLite's write-ahead logs."""
        return sum(size for part, size in self.growth.items() if part != _LOGS)


def usage(folder: Path) -> Counter[str]:
    """Count allocated bytes by their use. A database counts with the size that it has after a checkpoint."""
    parts: Counter[str] = Counter()
    for path in folder.rglob("*"):
        if path.name.endswith((".db-wal", ".db-shm")):
            parts[_LOGS] += _allocated(path)
        elif path.suffix == ".db":
            with closing(sqlite3.connect(f"{path.as_uri()}?mode=ro", uri=True)) as database:
                [pages], [size] = (database.execute(f"PRAGMA page_{name}").fetchone() for name in ("count", "size"))
            parts["index" if path.stem == "index" else "other"] += pages * size
        elif path.parent.name == RESERVE:
            parts["reserve"] += _allocated(path)
        else:
            parts["segments" if path.suffix == ".segment" else "other"] += _allocated(path)
    return parts


def _allocated(path: Path) -> int:
    try:
        return path.lstat().st_blocks * 512
    except FileNotFoundError:  # a running node renames and deletes files
        return 0


def _growth(before: Counter[str], folder: Path) -> dict[str, int]:
    after = usage(folder)
    after.subtract(before)
    return dict(sorted(after.items(), key=lambda part: part[0] == _LOGS))


@dataclass(slots=True)
class Capsa:
    """An owner's node and those of three holders. Leaving `owning` ends the owner's."""

    owner: Node
    holders: tuple[Node, ...]
    owning: ExitStack
    snapshots: list[str] = field(default_factory=list)

    def backup(self, source: Path, *options: str) -> Cost:
        """Back up a folder, and remember the snapshot's id."""
        return self._measure(lambda: self.run_backup(source, *options))

    def command(self, *words: str) -> Cost:
        """Run any other command of the owner."""
        return self._measure(lambda: self.owner.home.run("--quiet", *words))

    def run_backup(self, source: Path, *options: str) -> Finished:
        """Do the same without measuring."""
        done = self.owner.home.run("--quiet", "backup", *options, source)
        self.snapshots.append(done.lines[-1]["snapshot"]["id"])
        return done

    def compact(self, *options: str) -> dict[str, Any] | None:
        """Run `capsa compact`, and return its answer; None if this capsa has no such command."""
        if subprocess.run(self.owner.home.words("help", "compact"), capture_output=True, check=False).returncode:
            return None
        return self.owner.home.ask("--quiet", "compact", *options)

    def lose_home(self) -> None:
        """Replace the owner's node by that of a recovered home. The two never run together."""
        self.settle()
        device = new_device(self.owner.home, self.owner.home.place)
        self.owning.close()
        self.owner = self.owning.enter_context(device)

    def restore(self, name: str, target: Path, snapshot: int = -1) -> Cost:
        """Restore a folder into `target`. What a new node does until it has met the others counts, too."""

        def do() -> Finished:
            meet((self.owner, *self.holders))
            return self.owner.home.run_quietly("restore", name, "-o", target, "--at", self.snapshots[snapshot])

        return self._measure(do)

    def held(self) -> int:
        """Empty a holder's bin, and return the bytes of the blocks that it still has."""
        self.settle()
        holder = self.holders[0].home
        holder.run("--quiet", "bin", "empty", "--yes")
        status = holder.ask("status")
        return int(status["bytes"] - status["bin"]["bytes"])

    def settle(self) -> None:
        """Wait until the nodes are idle, for half a minute at most."""
        for _ in range(_LOOKS_MAX):
            before = sum(self._cpu())
            time.sleep(_LOOK_SECONDS)
            if sum(self._cpu()) - before <= _QUIET_CPU_SECONDS:
                return

    def _cpu(self) -> tuple[float, float]:
        return self.owner.cpu.total, sum(holder.cpu.total for holder in self.holders)

    def _measure(self, do: Callable[[], Finished]) -> Cost:
        nodes, holder = (self.owner, *self.holders), self.holders[0].home.root
        own, others = self._cpu()
        before = usage(holder)
        done = do()
        self.settle()
        own_after, others_after = self._cpu()
        cpu = {"command": done.cpu.total, "own node": own_after - own, "holders": others_after - others}
        peak_bytes = max(done.peak_bytes, *(node.peak_bytes for node in nodes))
        return Cost(_growth(before, holder), cpu, peak_bytes, done.seconds)


@contextmanager
def capsa(folder: Path, place: Place) -> Iterator[Capsa]:
    """Run four nodes with homes in `folder`."""
    with ExitStack() as owning:
        owner = owning.enter_context(founder(folder, place))
        with members(owner.home, HOLDERS, place) as holders:
            meet((owner, *holders))
            time.sleep(IDLE_SECONDS)
            yield Capsa(owner, holders, owning)


class LoneOwner:
    """A new home with a passphrase in `folder`, and a target beside it. No node runs."""

    def __init__(self, folder: Path, *options: str) -> None:
        """Every backup gets the `options`."""
        self._home = Home("home", folder / "home", Place(within=("env", "CAPSA_PASSPHRASE=only for a benchmark")))
        self._target = folder / "target"
        self._options = options
        self._target.mkdir(parents=True)
        self._phrase: str = self._home.ask("--quiet", "init")["phrase"]

    def backup(self, source: Path) -> Cost:
        """Back up a folder to the target."""
        before = usage(self._target)
        words = self._home.words("--quiet", "backup", source, "--to", self._target, *self._options)
        done = run(words, accepted=(0, 4))  # 4 says that the target is on the same disk as the folder
        os.sync()
        return _cost_of(done, _growth(before, self._target))

    def restore(self, name: str, target: Path) -> Cost:
        """Recover in a new home, and restore a folder into `target`."""
        home = replace(self._home, root=self._home.root.with_name("recovered"))
        words = home.words("--quiet", "recover", "--from", self._target, "--phrase-file", "-", "--replaces", "")
        first, then = run(words, said=self._phrase.encode()), home.run_quietly("restore", name, "-o", target)
        cpu = {"recover": first.cpu.total, "restore": then.cpu.total}
        return Cost({}, cpu, max(first.peak_bytes, then.peak_bytes), first.seconds + then.seconds)


def _cost_of(command: Finished, growth: dict[str, int]) -> Cost:
    return Cost(growth, {"command": command.cpu.total}, command.peak_bytes, command.seconds, command.written_bytes)


class Peer:
    """An encrypted repository of restic or Borg in `folder`. Their commands have no network and no user's settings."""

    def __init__(self, name: str, program: Program, folder: Path) -> None:
        self._restic = name == "restic"
        self._program = program
        self._repository = folder / "repository"
        self._home = folder / "home"
        self._backups = 0
        folder.mkdir()
        self._run(folder, "init", *(() if self._restic else ("--encryption", "repokey")))

    def backup(self, source: Path) -> Cost:
        """Back up a folder."""
        self._backups += 1
        verb = ("backup",) if self._restic else ("create", f"::{self._backups}")
        return self._run(source.parent, *verb, source.name)

    def restore(self, name: str, target: Path) -> Cost:
        """Restore the last backup into `target`, without the caches that made it."""
        self._home = self._home.with_name("recovered")
        verb = ("restore", "latest", "--target", ".") if self._restic else ("extract", f"::{self._backups}", name)
        return self._run(target, *verb)

    def take_out(self, source: Path, path: str) -> Cost:
        """Remove a file from all snapshots of restic."""
        return self._run(source.parent, "rewrite", "--forget", "--exclude", path)

    def _run(self, within: Path, *arguments: str) -> Cost:
        settings = clean_environment() | {"HOME": str(self._home)}
        settings |= dict.fromkeys(("RESTIC_REPOSITORY", "BORG_REPO"), str(self._repository))
        settings |= dict.fromkeys(("RESTIC_PASSWORD", "BORG_PASSPHRASE"), "benchmark")
        alone = ("unshare", "--map-root-user", "--net", "env", "-i", "-C", within, *map("=".join, settings.items()))
        quiet = ("--quiet", "--json") if self._restic else ("--error",)
        before = usage(self._repository)
        done = run([*alone, self._program.path, *quiet, *arguments])
        os.sync()
        return _cost_of(done, _growth(before, self._repository))
