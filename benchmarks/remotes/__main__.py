"""Back up photos with capsa and with restic to the same server, and restore them as on a new computer.

Needs root, sshd and rclone. Each time is that of whole commands, and includes what a first use needs: creating the
target or repository before the backup, and `capsa recover` before the restore. Prints one line of JSON for each result.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path
from statistics import median

from benchmarks.peers.tools import clean_environment
from benchmarks.processes import FailedError, Finished, Home, Place, run, telling_failures
from benchmarks.real import inputs
from benchmarks.real.systems import PACKAGES
from benchmarks.remotes.delay import delayed
from tests.loopback import loopback_alone
from tests.sshd import running_sshd
from tests.webdav import REMOTE, webdav_server

Steps = dict[str, Sequence[Finished]]
"""The commands that one program has run for the steps `backup` and `restore`."""

_TOOLS = Path(__file__).parents[2] / "build" / "tools"
_PASSPHRASES = dict.fromkeys(("CAPSA_PASSPHRASE", "RESTIC_PASSWORD"), "only for a benchmark")


@dataclass(frozen=True)
class Remote:
    """A folder on a running server."""

    create: Callable[[], None]
    """Creates the folder."""
    delete: Callable[[], None]
    """Deletes the folder with all that it contains."""
    target: str
    """The folder's location as capsa writes it."""
    repository: str
    """The folder's location as restic writes it."""
    environment: Mapping[str, str]
    """The variables with which ssh or rclone finds the server."""

    def launcher(self, home: Path) -> tuple[str, ...]:
        """Return the words that start a program with access to the server, and without the user's settings."""
        variables = clean_environment() | _PASSPHRASES | {**self.environment, "HOME": str(home)}
        return ("env", "-i", *map("=".join, variables.items()))


@contextmanager
def _sftp(scratch: Path, delay_seconds: float) -> Iterator[Remote]:
    with running_sshd(scratch) as sshd, delayed(sshd.port, delay_seconds) as port:
        folder = sshd.home / "backup"
        delete = partial(shutil.rmtree, folder)
        target = sshd.url("/~/backup", port)  # by the absolute path, capsa would see that this is the same disk
        yield Remote(folder.mkdir, delete, target, sshd.url(f"/{folder}", port), sshd.environment)


@contextmanager
def _rclone(scratch: Path, delay_seconds: float) -> Iterator[Remote]:
    with webdav_server(scratch) as server, delayed(server.port, delay_seconds) as port:
        server.configure(port)
        location = f"rclone:{REMOTE}:backup"
        create, delete = (partial(server.change, method, "/backup") for method in ("MKCOL", "DELETE"))
        yield Remote(create, delete, location, location, server.environment)


_KINDS = {"sftp": _sftp, "rclone": _rclone}


def _by_capsa(local_copy: str, remote: Remote, photos: Path, scratch: Path) -> Steps:
    old, new = (Home(name, scratch / name, Place(within=remote.launcher(scratch))) for name in ("old", "new"))
    phrase = old.ask("--quiet", "init")["phrase"]
    backup = old.run("--quiet", "backup", photos, "--to", remote.target, "--local-copy", local_copy)
    os.sync()
    words = new.words("--quiet", "recover", "--from", remote.target, "--phrase-file", "-", "--replaces", "")
    restore = run(words, said=phrase.encode()), new.run_quietly("restore", photos.name, "-o", scratch / "restored")
    return {"backup": [backup], "restore": restore}


def _by_restic(program: Path, remote: Remote, photos: Path, scratch: Path) -> Steps:
    def restic(computer: str, *arguments: str | Path) -> Finished:
        launcher = (*remote.launcher(scratch / computer), "env", "-C", photos.parent)
        return run([*launcher, program, "--quiet", "--json", "--repo", remote.repository, *arguments])

    backup = restic("old", "init"), restic("old", "backup", photos.name)
    os.sync()
    return {"backup": backup, "restore": [restic("new", "restore", "latest", "--target", scratch / "restored")]}


def _compare(remote: Remote, photos: Path, restic: Path, options: argparse.Namespace) -> dict[str, list[Steps]]:
    """Let the programs take turns, check what each has restored, and return the steps of all rounds."""
    programs = {"capsa": partial(_by_capsa, options.local_copy), "restic": partial(_by_restic, restic)}
    rounds: dict[str, list[Steps]] = {name: [] for name in programs}
    expected = inputs.digest(photos)
    for number in range(options.rounds):
        for name in sorted(programs, reverse=bool(number % 2)):
            remote.create()
            os.sync()
            with tempfile.TemporaryDirectory() as scratch:
                rounds[name].append(programs[name](remote, photos, Path(scratch)))
                if inputs.digest(Path(scratch, "restored", photos.name)) != expected:
                    raise FailedError(f"{name} has restored other files than it backed up.")
            remote.delete()
    return rounds


def _summarise(rounds: Mapping[str, Sequence[Steps]], step: str) -> dict[str, object]:
    """Return each program's median seconds for each command of a step, and capsa's share of restic's rate."""
    figures: dict[str, object] = {}
    totals = {}
    for name, steps in rounds.items():
        seconds = [median(one.seconds for one in runs) for runs in zip(*(one[step] for one in steps), strict=True)]
        cpu = median(sum(command.cpu.total for command in one[step]) for one in steps)
        figures[name] = {"seconds": [round(one, 1) for one in seconds], "cpu_seconds": round(cpu, 1)}
        totals[name] = sum(seconds)
    return figures | {"share": round(totals["restic"] / totals["capsa"], 2)}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.remotes", description=__doc__)
    parser.add_argument("--kinds", nargs="+", choices=_KINDS, default=list(_KINDS))
    parser.add_argument("--delays", nargs="+", type=int, default=[0, 50], help="round-trip times in ms (0 50)")
    parser.add_argument("--photos", type=int, default=333, help="of 3 MB on average (333)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--local-copy", choices=("yes", "no"), default="yes", help="for capsa's backup (yes)")
    options = parser.parse_args()
    restic = PACKAGES["restic"].obtain(_TOOLS / "restic").path
    with loopback_alone(), tempfile.TemporaryDirectory() as scratch:
        photos = inputs.make_media(Path(scratch, "photos"), options.photos)
        for kind, delay_ms in product(options.kinds, options.delays):
            with _KINDS[kind](Path(scratch, f"{kind}-{delay_ms}"), delay_ms / 1000) as remote:
                rounds = _compare(remote, photos, restic, options)
            for step in ("backup", "restore"):
                result = {"kind": kind, "delay_ms": delay_ms, "step": step, **_summarise(rounds, step)}
                print(json.dumps(result), flush=True)


if __name__ == "__main__":
    with telling_failures():
        main()
