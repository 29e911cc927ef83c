"""`capsa demo`: start five local nodes, store a file, kill two nodes, and fetch the file again.

After `--keep`, you can manage the network with [`cluster`](#cluster) and `--dir`. Its nodes have names instead of
numbers, and belong to five different members.

JSON: `steps`
"""

from __future__ import annotations

import signal
import sys
import textwrap
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import Any, Final

from msgspec.structs import replace

from capsa.api import Client, create_home, join
from capsa.api.cluster.control import Cluster
from capsa.api.cluster.layout import reserve, write_manifest
from capsa.api.cluster.temporary import temporary_cluster
from capsa.api.home.create import run_in_thread
from capsa.api.home.settings import HomeSettings, write_settings
from capsa.core.text.quantities import parse_size, show_size
from capsa.errors import IntegrityError, NoSpaceError, NotFoundError, UsageError
from capsa.frontends.cli.demo.monitor import Monitor
from capsa.frontends.cli.demo.processes import run_well
from capsa.frontends.cli.demo.sample_file import (
    bytes_of_store,
    digest_of,
    is_found_in,
    plaintext_samples,
    write_sample_file,
)
from capsa.frontends.cli.drawing.terminal import Terminal
from capsa.frontends.cli.exits import InterruptError
from capsa.frontends.cli.homes import command_line
from capsa.frontends.cli.options import expanded
from capsa.frontends.cli.output import Screen, is_terminal
from capsa.platform.signals import stop_signals
from capsa.platform.space import available_space
from capsa.platform.status import is_regular_file, path_exists

EXAMPLES: Final = (
    ("capsa demo", "start five nodes, store a file, kill two nodes, and fetch the file"),
    ("capsa demo --keep --size 10MB", "use a small file, and leave the network running"),
)
_NAMES: Final = ("ann", "ben", "cleo", "dan", "eve")
_DISK_FACTOR: Final = 8
"""The disk space that the demo needs, as a multiple of the size of its file.

This covers the file, four copies of its blocks, the fetched file, and some reserve.
"""
_OVERHEAD_BYTES: Final = 256 * 1024 * 1024
_FILE_SIZE_MIN: Final = 4096
_COLUMNS: Final = 79
_FILM: Final = "film.mkv"
_FETCHED: Final = "fetched"


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("--keep", action="store_true", help="leave the network running, and explain how to use it")
    parser.add_argument("--file", type=expanded, metavar="FILE", help="store this file instead of a generated one")
    parser.add_argument("--size", default="256MB", metavar="SIZE", help="size of the generated file (default 256MB)")


def main(options: Namespace, screen: Screen) -> None:
    """Run the demo. However it ends, no process and no file of it is left, unless `--keep` was given."""
    size = _size_of(Path(options.file)) if options.file else parse_size(options.size)
    try:
        with _interruptible(), _workspace(keep=options.keep) as cluster:
            folder = cluster.folder
            _check_space(folder, size)
            monitor = Monitor(_terminal(screen), size)
            steps = _Steps(cluster, screen, monitor)
            with monitor.drawn():
                source = Path(options.file).absolute() if options.file else steps.make(folder / _FILM, size)
                steps.run(source)
            steps.print_summary(source, keep=options.keep)
    except KeyboardInterrupt:
        raise InterruptError("Interrupted.", "The demo stopped its nodes and deleted its files.") from None


def _terminal(screen: Screen) -> Terminal | None:
    """Return the terminal for the live display of the nodes, or None if the output does not go to a terminal."""
    return None if screen.json or screen.quiet or not is_terminal(sys.stdout) else Terminal.on(sys.stderr)


@contextmanager
def _interruptible() -> Iterator[None]:
    """Turn SIGTERM and SIGHUP into `KeyboardInterrupt` within the block, so that the demo cleans up after itself."""

    def interrupt(number: int, frame: FrameType | None) -> None:
        raise KeyboardInterrupt

    before = {number: signal.signal(number, interrupt) for number in stop_signals()}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextmanager
def _workspace(*, keep: bool) -> Iterator[Cluster]:
    """Yield a temporary cluster for the demo, and ignore stop signals while the cluster is being removed."""
    with temporary_cluster("capsa-demo-", keep=keep) as cluster:
        try:
            yield cluster
        finally:
            for number in stop_signals():
                signal.signal(number, signal.SIG_IGN)


class _Steps:
    """Runs the steps of the demo, and prints each finished step and a final summary."""

    def __init__(self, cluster: Cluster, screen: Screen, monitor: Monitor) -> None:
        self._cluster = cluster
        self._folder = cluster.folder
        self._manifest = reserve(cluster.folder, _NAMES, owns_folder=True)
        self._screen = screen
        self._monitor = monitor
        self._began = time.monotonic()
        self._last = self._began
        self._steps: list[dict[str, Any]] = []

    def _done(self, name: str, text: str, **facts: object) -> None:
        """Record a finished step of the demo, and print it with its duration."""
        now = time.monotonic()
        seconds = round(now - self._last, 3)
        self._last = now
        self._steps.append({"step": name, "seconds": seconds, "text": text, **facts})
        line = _wrapped(f"{len(self._steps):2}. {text} ({seconds:.1f} s)")
        self._monitor.above(lambda: self._screen.say(line))

    def make(self, path: Path, size: int) -> Path:
        """Generate the sample file that the demo stores, and return its path."""
        write_sample_file(path, max(size, _FILE_SIZE_MIN))
        self._done("make", f"a file of {show_size(size)} is created, {path.name}", bytes=size)
        return path

    def run(self, source: Path) -> None:
        """Run the demo's steps: create the network, store the file, kill two nodes, and fetch the file."""
        self._found(_size_of(source))
        self._meet()
        stored = self._put(source)
        holders = self._locate(stored["key"])
        self._search(source)
        self._kill(holders)
        self._fetch(stored, source)

    def _home(self, name: str) -> Path:
        return self._folder / name

    def _start(self, names: Sequence[str]) -> None:
        run_in_thread(self._cluster.start(names))
        for name in names:
            self._monitor.add(name.title(), self._home(name))

    def _configure(self, name: str, capacity: int) -> None:
        write_settings(self._home(name), HomeSettings(capacity=capacity))

    def _found(self, size: int) -> None:
        capacity = 2 * size + _OVERHEAD_BYTES
        first = _NAMES[0]
        create_home(self._home(first), name=first.title())
        self._configure(first, capacity)
        self._start([first])
        self._done("found", f"{first.title()} founds a network and starts a node")

        def let_in(name: str) -> None:
            with Client(self._home(first)) as client:
                join(client.invite().invite, self._home(name), name=name.title())
            self._configure(name, 0 if name == _NAMES[-1] else capacity)

        with ThreadPoolExecutor(2) as pool:
            list(pool.map(let_in, _NAMES[1:]))
        write_manifest(self._folder, replace(self._manifest, complete=True))
        others = ", ".join(name.title() for name in _NAMES[1:-1])
        self._done(
            "join",
            f"{others} and {_NAMES[-1].title()} join by invite; Eve's node will store nothing for others",
        )

    def _meet(self) -> None:
        self._start(_NAMES[1:])
        self._done("meet", f"they start their nodes, and each of the {len(_NAMES)} nodes finds all others by gossip")

    def _put(self, source: Path) -> dict[str, Any]:
        outcome = run_well(self._home(_NAMES[0]), "put", str(source))
        stored, speed = outcome.last, outcome.last["size"] / outcome.seconds
        durable = stored["copies"]["durable"]
        self._done(
            "put",
            f"Ann puts {stored['key']}, {show_size(stored['size'])}: {durable - 1} remote copies, fsynced, "
            f"at {show_size(speed)}/s ({show_size(durable * speed)}/s of copies)",
            bytes=stored["size"],
            bytes_per_second=round(speed),
            copies=stored["copies"],
        )
        return stored

    def _locate(self, stored_path: str) -> list[str]:
        """Print how many of the file's blocks each node holds, and return the holders other than the owner's node."""
        info = run_well(self._home(_NAMES[0]), "info", stored_path).last
        held = {node.name: info["holders"].get(node.node, 0) for node in run_in_thread(self._cluster.nodes())}
        listed = ", ".join(f"{name.title()} {count}" for name, count in held.items())
        self._done(
            "locate",
            f"its {info['blocks']} encrypted blocks are stored by: {listed}",
            blocks=info["blocks"],
            holders=held,
        )
        return [name for name in _NAMES[1:] if held[name]]

    def _search(self, source: Path) -> None:
        pieces = plaintext_samples(source)
        for name in _NAMES[1:]:
            if is_found_in(pieces, self._home(name)):
                raise IntegrityError(
                    f"Parts of the file were found unencrypted on {name.title()}'s disk.", "Please report this."
                )
        sample = bytes_of_store(self._home(_NAMES[1]))
        self._done(
            "search",
            f"none of {len(pieces)} pieces of its content or name is on the others' disks; Ben's disk holds: {sample}",
            pieces=len(pieces),
            sample=sample,
        )

    def _kill(self, holders: list[str]) -> None:
        victims = [_NAMES[0], *holders[:1]]
        for name in victims:
            self._cluster.kill(name)
            self._monitor.mark_killed(name.title())
        self._done(
            "kill",
            f"the nodes of {' and '.join(name.title() for name in victims)} are killed without warning",
            killed=victims,
        )

    def _fetch(self, stored: dict[str, Any], source: Path) -> None:
        target = self._folder / _FETCHED
        outcome = run_well(
            self._home(_NAMES[-1]), "get", "--cap-file", "-", "-o", str(target), stdin=stored["cap"].encode()
        )
        speed = stored["size"] / outcome.seconds
        self._done(
            "get",
            f"Eve, who has its cap (the right to read it), fetches it from the remaining nodes at {show_size(speed)}/s",
            bytes=stored["size"],
            bytes_per_second=round(speed),
        )
        digest = digest_of(target)
        if digest != digest_of(source):
            raise IntegrityError("The fetched file differs from the stored one.", "Please report this.")
        self._done(
            "compare", f"her copy is identical to the file that Ann stored (BLAKE3 {digest[:16]}…)", blake3=digest
        )

    def print_summary(self, source: Path, *, keep: bool) -> None:
        """Print the demo's duration and speeds. If the network is left running, also explain how to use it."""
        seconds = round(time.monotonic() - self._began, 1)
        speeds = {step["step"]: step["bytes_per_second"] for step in self._steps if "bytes_per_second" in step}
        size = _size_of(source)
        if keep:
            self._prepare_for_use()
        homes = {name: str(self._home(name)) for name in _NAMES} if keep else {}
        self._screen.document({"steps": self._steps, "seconds": seconds, "bytes_per_second": speeds, "homes": homes})
        self._screen.result("")
        self._screen.result(
            _wrapped(
                f"Done in {seconds} s: {show_size(size)} stored at {show_size(speeds['put'])}/s, in four "
                f"copies, and fetched at {show_size(speeds['get'])}/s after two of five nodes were lost.",
                indent="",
            )
        )
        if keep:
            self._explain_use(homes)

    def _prepare_for_use(self) -> None:
        """Prepare the network for `--keep`: restart the killed nodes, and delete the demo's sample files.

        `capsa cluster remove` would mistake the sample files for the user's files, and leave them behind.
        """
        run_in_thread(self._cluster.start())
        for name in (_FILM, _FETCHED):
            (self._folder / name).unlink(missing_ok=True)

    def _explain_use(self, homes: dict[str, str]) -> None:
        say, folder = self._screen.result, str(self._folder)
        ann, eve = (command_line("--home", homes[name]) for name in (_NAMES[0], _NAMES[-1]))
        say("\nAll five nodes are running again. Each belongs to another member, so Eve needs")
        say("a cap to read a file of Ann's. Try this next:")
        say(f"  echo Salve | {ann} put - --as greeting")
        say(f"  {ann} share greeting | {eve} get --cap-file - -o -")
        say(f"  {command_line('cluster', 'status', 'greeting', '--dir', folder)}")
        say(f"\nTo stop the nodes and delete their files:\n  {command_line('cluster', 'remove', '--dir', folder)}")


def _wrapped(text: str, indent: str = "    ") -> str:
    return textwrap.fill(text, _COLUMNS, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def _size_of(path: Path) -> int:
    if not path_exists(path):
        raise NotFoundError(f"There is no file {path}.", "Name another with --file.")
    if not is_regular_file(path):
        raise UsageError(f"{path} is not a file.", "Name another with --file.")
    return path.stat().st_size


def _check_space(folder: Path, size: int) -> None:
    free = available_space(folder).free
    if free < _DISK_FACTOR * size + len(_NAMES) * _OVERHEAD_BYTES:
        raise NoSpaceError(
            f"The demo needs {show_size(_DISK_FACTOR * size + len(_NAMES) * _OVERHEAD_BYTES)} in {folder.parent}, but "
            f"only {show_size(free)} are free.",
            "Choose a smaller --size, or another folder with TMPDIR.",
        )
