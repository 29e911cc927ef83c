"""The measurements, with their goals. The systems take turns at each step, so that they meet the same load."""

from __future__ import annotations

import os
import random
import shutil
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path

from benchmarks import ground
from benchmarks.goals import Goal
from benchmarks.link import slow_link
from benchmarks.network import check_durable, network
from benchmarks.peers.tools import Program
from benchmarks.processes import FailedError, Place
from benchmarks.real import inputs
from benchmarks.real.rows import Row, at_most, cpu, stored, wall_time, written
from benchmarks.real.systems import Capsa, Cost, LoneOwner, Peer, capsa
from benchmarks.workloads.small import FILE_SIZE, make_tree
from benchmarks.workloads.uplink import DELAY_SECONDS, RATE
from tests.later import VARIABLE, set_ahead

AGE_SECONDS = 61
"""How old the tree is at its first backup: capsa reads younger files again, even if they seem unchanged."""
_PLACE = Place(settings="preallocation = 0\n")
_RULES = ("--keep-daily", "7", "--keep-weekly", "4", "--keep-monthly", "12")
_DAY_SECONDS = 24 * 60 * 60


@dataclass(frozen=True, slots=True)
class Setup:
    """The options of `python -m benchmarks.real`, and the programs that were found."""

    source: Path
    cache: Path
    peers: Mapping[str, Program]
    before: Path | None
    scale: float
    whole: bool
    trees: int
    nights: int
    turns: int

    def scaled(self, amount: int) -> int:
        """Return the share of an amount that is measured."""
        return max(1, round(amount * self.scale))


@dataclass(frozen=True, slots=True)
class _Systems:
    capsa: Capsa
    peers: Mapping[str, Peer]

    def backup(self, source: Path, *options: str) -> dict[str, Cost]:
        """Have each system back up a folder, capsa with some `options`."""
        os.sync()
        ours = self.capsa.backup(source, *options)
        return {"capsa": ours} | {name: peer.backup(source) for name, peer in self.peers.items()}


@contextmanager
def _systems(folder: Path, setup: Setup) -> Iterator[_Systems]:
    peers = {name: Peer(name, program, folder / name) for name, program in setup.peers.items()}
    with capsa(folder / "homes", _PLACE) as nodes:
        yield _Systems(nodes, peers)


def _restore(system: Capsa | LoneOwner | Peer, source: Path, digest: bytes, *snapshot: int) -> Cost:
    """Restore a folder beside its source; `FailedError` unless it has this digest."""
    with ground.room(source.with_name("restored")) as target:
        cost = system.restore(source.name, target, *snapshot)
        if inputs.digest(target / source.name) != digest:
            raise FailedError(f"{source.name} came back different from {type(system).__name__}.")
    return cost


def tree(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up the source tree three times, compact, and restore the third and the first on a recovered home."""
    unpacked, source = inputs.source_tree(setup.source, setup.cache), folder / "tree"
    copies = [source / str(number) for number in range(setup.trees)] if setup.trees > 1 else [source]
    for shift, copy in enumerate(copies):
        inputs.copy_tree(unpacked, ("",) if setup.whole else inputs.FOLDERS, copy, setup.scale, shift)
    aged, digest = time.monotonic() + AGE_SECONDS, inputs.digest(source)
    with _systems(folder, setup) as systems:
        time.sleep(max(0, aged - time.monotonic()))
        yield stored("tree, first backup", first := systems.backup(source), 1.15)
        yield cpu("tree, first backup", first, 1.5)
        yield stored("tree, unchanged", second := systems.backup(source))
        yield cpu("tree, unchanged", second, 1)

        inputs.change_tree(source, 0)
        for copy in copies:
            (copy / "net").rename(copy / "network")
        yield stored("tree, 1 % changed, a folder renamed", third := systems.backup(source, "--acknowledge"), 2.5)
        yield cpu("tree, 1 % changed, a folder renamed", third)

        compacted = systems.capsa.compact()
        systems.capsa.lose_home()
        changed, everyone = inputs.digest(source), {"capsa": systems.capsa, **systems.peers}
        restored = {name: _restore(system, source, changed) for name, system in everyone.items()}
        yield cpu("tree, restored on a recovered home", restored, 1.5)
        oldest = {"capsa": _restore(systems.capsa, source, digest, 0)}
        yield _came_back("tree", compacted)

    steps = {"first": first, "unchanged": second, "changed": third, "restored": restored, "first restored": oldest}
    peaks = {name: max(step[name].peak_bytes for step in steps.values() if name in step) / 1e6 for name in first}
    so_far = {f"until {what}": step["capsa"].peak_bytes / 1e6 for what, step in steps.items()}
    yield Row("tree: largest process, MB", peaks, "", at_most(200), so_far)


def linux(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up the whole source tree, then 1 % of changes in each turn; restore it, also on a recovered home."""
    inputs.copy_tree(inputs.source_tree(setup.source, setup.cache), ("",), source := folder / "tree", setup.scale, 0)
    aged = time.monotonic() + AGE_SECONDS
    with _systems(folder, setup) as systems:
        time.sleep(max(0, aged - time.monotonic()))
        yield cpu("Linux, first backup", systems.backup(source), 2.8)
        turns = []
        for night in range(setup.turns):
            inputs.change_tree(source, night)
            time.sleep(AGE_SECONDS)
            turns.append(systems.backup(source))
        yield cpu("Linux, 1 % changed", _median(turns), 1.8)
        digest, everyone = inputs.digest(source), {"capsa": systems.capsa, **systems.peers}

        def restore() -> dict[str, Cost]:
            return {name: _restore(system, source, digest) for name, system in everyone.items()}

        yield cpu("Linux, restored from the local copy", local := _median([restore() for _ in range(setup.turns)]), 1.3)
        systems.capsa.lose_home()
        yield cpu("Linux, restored on a recovered home", local | {"capsa": _restore(systems.capsa, source, digest)}, 2)


def growth(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up one changed file among 5,000 and 50,000 generated ones; with `whole`, among 500,000, too."""
    costs: list[dict[str, float]] = []
    for files in (5_000, 50_000, 500_000)[: 3 if setup.whole else 2]:
        with ground.room(folder / "growth") as room:
            inputs.make_notes(source := room / "notes", count := setup.scaled(files))
            aged = time.monotonic() + AGE_SECONDS
            with _systems(room, setup) as systems:
                time.sleep(max(0, aged - time.monotonic()))
                yield cpu(f"{files:,} files, first backup", systems.backup(source), 2.5 if files == 50_000 else None)
                night = _median([_change_one(systems, source, turn % count) for turn in range(setup.turns)])
                yield cpu(f"{files:,} files, one changed", night, 0.8 if files == 50_000 else None)
                yield _largest_process(night)
                systems.capsa.command("du")  # builds the index of names, and the survey of the packs
                _change_one(systems, source, count - 1)
                first, again = (sum(systems.capsa.command("du").cpu.values()) for _ in range(2))
                costs.append(
                    {"one changed": sum(night["capsa"].cpu.values()), "du after a backup": first, "repeated du": again}
                )
                if files == 5_000:
                    yield _take_out(systems, source, count, setup)
        for what, bound in (
            (("one changed", 11), ("du after a backup", 3), ("repeated du", 3)) if len(costs) > 1 else ()
        ):
            figures = {"capsa": costs[-1][what], "a tenth": costs[-2][what]}
            yield Row(f"{files:,} files, {what}: CPU, s", figures, "a tenth", at_most(bound))


def _change_one(systems: _Systems, source: Path, number: int) -> dict[str, Cost]:
    inputs.insert(source / inputs.note_path(number), 0, b"one more line\n")
    return systems.backup(source)


def _take_out(systems: _Systems, source: Path, count: int, setup: Setup) -> Row:
    """Make 30 snapshots in all, and remove one file from them."""
    rng, path = random.Random(2), inputs.note_path(0)
    for _ in range(setup.scaled(30) - 2 - setup.turns):
        _change_one(systems, source, rng.randrange(count))
    costs = {"capsa": systems.capsa.command("rm", "--from-snapshots", f"{source.name}/{path}")}
    costs |= {name: peer.take_out(source, path) for name, peer in systems.peers.items() if name == "restic"}
    return cpu("… 30 snapshots, rm --from-snapshots", costs, 1.2)


def _median(turns: Sequence[Mapping[str, Cost]]) -> dict[str, Cost]:
    """Return for each system the turn with its median CPU time."""
    ranked = {name: sorted((one[name] for one in turns), key=lambda cost: sum(cost.cpu.values())) for name in turns[0]}
    return {name: costs[len(costs) // 2] for name, costs in ranked.items()}


def _came_back(what: str, compacted: Mapping[str, float] | None) -> Row:
    when = "without compact" if compacted is None else "after compact"
    return Row(f"{what}: snapshots back bit for bit, {when}", {"capsa": 2}, "", Goal(2, True), _figures(compacted))


def _figures(answer: Mapping[str, object] | None) -> dict[str, float]:
    return {name: value for name, value in (answer or {}).items() if isinstance(value, int | float)}


def tar(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up the start of the source's tar, and again with a kilobyte inserted at a tenth of its length."""
    (source := folder / "tar").mkdir()
    inputs.copy_start(
        inputs.source_tar(setup.source, setup.cache), file := source / "linux.tar", setup.scaled(3 * 10**8)
    )
    with _systems(folder, setup) as systems:
        yield stored("tar", first := systems.backup(source), 1.1)
        yield cpu("tar", first)
        inputs.insert(file, file.stat().st_size // 10, random.Random(0).randbytes(1000))
        yield stored("tar, 1 KB inserted", second := systems.backup(source), 1, against="")
        yield cpu("tar, 1 KB inserted", second)
        _restore(systems.capsa, source, inputs.digest(source))


def dump(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up a database's dump on five nights."""
    (source := folder / "dump").mkdir()
    nights = []
    with _systems(folder, setup) as systems:
        for night in islice(inputs.dumps(folder, source / "shop.sql", setup.scaled(88 * 10**6)), 5):
            nights.append(systems.backup(source))
            yield stored(f"dump, night {night}", nights[-1])
        _restore(systems.capsa, source, inputs.digest(source))
    sums = {name: sum(costs[name].stored for costs in nights) / 1e6 for name in nights[0]}
    yield Row("dump, five nights: stored, MB", sums, "restic", at_most(0.65))


def media(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up photos; then put and get others."""
    files = setup.scaled(100)
    with ground.room(folder / "backup") as room, _systems(room, setup) as systems:
        yield stored("media", costs := systems.backup(inputs.make_media(room / "media", files)), 1.02)
        yield cpu("media", costs)
    yield from _rates("media", folder, setup, lambda path: inputs.make_media(path, files), (0.95, 0.95))


def disk(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up generated source files, photos and notes to a target, as an owner without members does."""
    inputs.make_modules(modules := folder / "modules", setup.scaled(10_000))
    inputs.make_notes(notes := folder / "notes", setup.scaled(50_000))
    aged, photos = time.monotonic() + AGE_SECONDS, inputs.make_media(folder / "photos", setup.scaled(100))
    for what, local_copy, bound in (("photos", "yes", 2.1), ("photos, no local copy", "no", 1.1)):
        costs = _median([_first_to_disk(photos, setup, "--local-copy", local_copy) for _ in range(setup.turns)])
        yield wall_time(what, costs, 1)
        yield written(what, costs, bound)
    time.sleep(max(0, aged - time.monotonic()))

    turns, digest = [], inputs.digest(modules)
    for _ in range(setup.turns):
        with _on_disks(modules, setup) as systems:
            first = _back_up_each(systems, modules)
            turns.append((first, {name: _restore(system, modules, digest) for name, system in systems.items()}))
    first, restored = map(_median, zip(*turns, strict=True))
    yield cpu("10,000 files, first backup", first, 1.7)
    yield wall_time("10,000 files, first backup", first, 2.2)
    yield cpu("10,000 files, recovered and restored", restored, 1.8)
    yield from _nights_on_disk("10,000 files", modules, setup, 2.5)
    yield from _nights_on_disk("50,000 files", notes, setup, 1)


def _nights_on_disk(what: str, source: Path, setup: Setup, bound: float) -> Iterator[Row]:
    with _on_disks(source, setup) as systems:
        _back_up_each(systems, source)
        yield cpu(f"{what}, unchanged", _median([_back_up_each(systems, source) for _ in range(setup.turns)]), bound)
        turns, file = [], next(path for path in inputs.walk(source) if path.is_file())
        for _ in range(setup.turns):
            inputs.insert(file, 0, b"one more line\n")
            turns.append(_back_up_each(systems, source))
        yield cpu(f"{what}, one changed", _median(turns), bound)


def target(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up `setup.trees` different copies of the whole source tree to a target, without a local copy."""
    unpacked, source = inputs.source_tree(setup.source, setup.cache), folder / "tree"
    for shift in range(setup.trees):
        inputs.copy_tree(unpacked, ("",), source / str(shift), setup.scale, shift)
    yield cpu("Linux to a target", costs := _first_to_disk(source, setup, "--local-copy", "no"), 2)
    yield stored("Linux to a target", costs, 1.2)
    yield _largest_process(costs, 200 if setup.trees == 1 else 250)


@contextmanager
def _on_disks(source: Path, setup: Setup, *options: str) -> Iterator[Mapping[str, LoneOwner | Peer]]:
    """Give each system an empty target beside a folder."""
    with ground.room(source.with_name("disks")) as room:
        peers = {name: Peer(name, program, room / name) for name, program in setup.peers.items()}
        yield {"capsa": LoneOwner(room / "capsa", *options), **peers}


def _back_up_each(systems: Mapping[str, LoneOwner | Peer], source: Path) -> dict[str, Cost]:
    os.sync()
    return {name: system.backup(source) for name, system in systems.items()}


def _first_to_disk(source: Path, setup: Setup, *options: str) -> dict[str, Cost]:
    with _on_disks(source, setup, *options) as systems:
        return _back_up_each(systems, source)


def _largest_process(costs: Mapping[str, Cost], bound: float = 200) -> Row:
    peaks = {name: cost.peak_bytes / 1e6 for name, cost in costs.items()}
    return Row("… largest process, MB", peaks, "", at_most(bound))


def small(folder: Path, setup: Setup) -> Iterator[Row]:
    """Put and get small random files."""
    return _rates("small files", folder, setup, lambda path: make_tree(path, setup.scaled(1000), FILE_SIZE), (2, 1.5))


def _rates(
    what: str, folder: Path, setup: Setup, make: Callable[[Path], Path], bounds: tuple[float, float]
) -> Iterator[Row]:
    """Yield the median rates of `put -r`, and of `get -r` on another device, beside those of the earlier capsa."""
    places = {"capsa": Place()} | ({"before": Place(program=(str(setup.before),))} if setup.before else {})
    rates: dict[str, dict[str, list[float]]] = {verb: {name: [] for name in places} for verb in ("put", "get")}
    with ExitStack() as stack:
        nets = {
            name: stack.enter_context(network(folder / name, home_at=place, others_at=place))
            for name, place in places.items()
        }
        for turn in range(setup.turns):
            source = make(folder / f"turn{turn}")
            size, digest = sum(path.stat().st_size for path in source.rglob("*.*")), inputs.digest(source)
            for name, net in sorted(nets.items(), reverse=turn % 2 == 1):
                with ground.room(folder / "got") as target:
                    putting = net.home.home.run("put", "-r", source, check=check_durable)
                    os.sync()
                    getting = net.fetcher.home.run_quietly("get", "-r", source.name, "-o", target)
                    if inputs.digest(target / source.name) != digest:
                        raise FailedError(f"The {what} came back different.")
                rates["put"][name].append(size / 1e6 / putting.seconds)
                rates["get"][name].append(size / 1e6 / getting.seconds)
            shutil.rmtree(source)
    for (verb, turns), bound in zip(rates.items(), bounds, strict=True):
        medians = {name: statistics.median(values) for name, values in turns.items()}
        spread = {"slowest turn": min(turns["capsa"]), "fastest": max(turns["capsa"])}
        yield Row(f"{what}: {verb}, MB/s", medians, "before", Goal(bound, True), spread)


def line(folder: Path, setup: Setup) -> Iterator[Row]:
    """Put small random files over 100 Mbit/s and 50 ms."""
    source = make_tree(folder / "small", files := setup.scaled(2000), FILE_SIZE)
    with slow_link(RATE, DELAY_SECONDS) as (near, far), network(folder / "homes", home_at=near, others_at=far) as net:
        os.sync()
        seconds = net.home.home.run("put", "-r", source, check=check_durable).seconds
    rates = {"capsa": files * FILE_SIZE / seconds / 1e6, "line": RATE / 1e6}
    yield Row("small files over a slow line: put, MB/s", rates, "line", Goal(0.85, True))


def year(folder: Path, setup: Setup) -> Iterator[Row]:
    """Back up each night and forget each week; compare with a new network that gets only the nights that are kept."""
    linux, source, clock = inputs.source_tree(setup.source, setup.cache), folder / "tree", folder / "clock"
    place = replace(_PLACE, program=("env", f"{VARIABLE}={clock}", sys.executable, "-m", "tests.later"))

    def nights() -> Iterator[int]:
        shutil.rmtree(source, ignore_errors=True)
        inputs.copy_tree(linux, ("net",), source, setup.scale)
        for night in range(setup.nights):
            set_ahead(clock, night * _DAY_SECONDS)
            inputs.change_tree(source, night)
            yield night

    set_ahead(clock, 0)
    with capsa(folder / "year", place) as nodes:
        digests = []
        for night in nights():
            nodes.run_backup(source, "--acknowledge")
            digests.append(inputs.digest(source))
            if night % 7 == 6 or night == setup.nights - 1:
                nodes.owner.home.run("--quiet", "forget", *_RULES)
        kept = sorted(nodes.snapshots.index(one["id"]) for one in nodes.owner.home.run("snapshots").lines)
        rooms = {"year: room without the bin, MB": (nodes.held(), nodes.compact("--dry-run"))}
        if (compacted := nodes.compact()) is not None:
            rooms["year: room after compact, MB"] = (nodes.held(), nodes.compact("--dry-run"))
        nodes.lose_home()
        for night in (kept[-1], kept[0]):
            _restore(nodes, source, digests[night], night)

    set_ahead(clock, 0)
    with capsa(folder / "fresh", place) as nodes:
        for night in nights():
            if night in kept:
                nodes.run_backup(source, "--acknowledge")
        needed = nodes.held()
    for what, (room, packs) in rooms.items():
        figures = {"capsa": room / 1e6, "needed": needed / 1e6}
        yield Row(what, figures, "needed", at_most(1.6), {"snapshots": len(kept), **_figures(packs)})
    yield _came_back("year", compacted)


SECTIONS = {
    section.__name__: section for section in (tree, linux, growth, tar, dump, media, disk, target, small, line, year)
}
