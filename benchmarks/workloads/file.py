"""One large file: put and fetched beside what the machine does with the same bytes, put again, read in the middle."""

from __future__ import annotations

import dataclasses
import statistics
from collections.abc import Iterator, Sequence
from pathlib import Path

from benchmarks import ground, references, steps
from benchmarks.figures import Line, Unit
from benchmarks.measuring import Measured, measured
from benchmarks.network import HOLDERS, Network, check_durable, network
from benchmarks.processes import FailedError, Finished
from benchmarks.telling import binary

_RANGE_SIZE = 1024 * 1024
_READS = 50
"""How often the middle is read; the first one warms up."""
_LOST_HOLDERS = 2


def measure(folder: Path, size: int) -> Iterator[Line]:
    """In an order in which nothing waits for what an earlier step left to be written."""
    amount = binary(size)
    ground.make_file(source := folder / "source", size)
    digest = ground.digest(source)
    with network(folder / "homes") as net:
        ready_seconds = max(node.ready_seconds for node in net.nodes)
        yield Line("start", "", {Unit.MILLISECONDS: ready_seconds * 1e3, Unit.RESIDENT_MB: net.idle_bytes / 1e6})

        copies = [_copies(folder, source)]
        putting, cap = put(net, source)
        floor = steps.floor(folder, size)
        copies.append(_copies(folder, source))
        yield _reference(f"{HOLDERS + 1} x copy + fsync", size, copies)
        yield Line("put", amount, {Unit.SHARE: _share(putting, copies), **putting.beside_steps(size, floor.put)})

        sockets = [_socket(folder, source)]
        getting = get(net, cap, digest, folder / "got")
        sockets.append(_socket(folder, source))
        yield _reference("socket -> file + fsync", size, sockets)
        yield Line("get", amount, {Unit.SHARE: _share(getting, sockets), **getting.beside_steps(size, floor.get)})

        # What begins anywhere lies in two blocks; what begins where a block does lies in one.
        yield _middle("middle, warm", net, cap, source, max(0, size - _RANGE_SIZE) // 2)
        yield _middle("middle, warm, one block", net, cap, source, size // 2 // _RANGE_SIZE * _RANGE_SIZE)
        yield _again(net, source, floor.again)

        for holder in net.holders[:_LOST_HOLDERS]:
            holder.kill()
        left = dataclasses.replace(net, holders=net.holders[_LOST_HOLDERS:])
        without = get(left, cap, digest, folder / "got")
        share = getting.done.seconds / without.done.seconds
        yield Line("get, two holders gone", amount, {Unit.SHARE: share, **without.of_bytes(size)})


def put(net: Network, source: Path, copies: int = HOLDERS) -> tuple[Measured, str]:
    """What it took to put a file, durable at home and on `copies` other nodes; and its cap."""
    putting = measured(net, lambda: net.put(source, copies=copies))
    return putting, str(putting.done.lines[-1]["cap"])


def get(net: Network, cap: str, digest: bytes, target: Path) -> Measured:
    """What it took to fetch a file from peers; `FailedError` unless it has that digest. It is not kept."""
    getting = measured(net, lambda: net.get(cap, target))
    net.check_fetcher_keeps_nothing()
    if ground.digest(target) != digest:
        raise FailedError("What came back is not what was put.")
    target.unlink()
    return getting


def _middle(what: str, net: Network, cap: str, source: Path, start: int) -> Line:
    """A range from `start` on, again and again through one client: what is read of a film, or of a database."""
    whole = source.stat().st_size
    stop, target = min(start + _RANGE_SIZE, whole), source.with_name("range")
    reading = measured(net, lambda: net.get_range(cap, start, stop, target, _READS))
    net.check_fetcher_keeps_nothing()
    ground.check_same(source, target, start)
    _, *warm = reading.done.lines[-1]["reads"]
    return Line(
        what,
        binary(whole),
        {Unit.MILLISECONDS: statistics.median(warm) * 1e3, Unit.CPU_EACH: reading.cpu.total * 1e3 / _READS},
    )


def _again(net: Network, source: Path, floor: float) -> Line:
    """The same bytes under another key: they are read and sealed anew, and found to be everywhere already.

    The reference is one thread that only takes these steps, in `floor` seconds for 10⁹ bytes.
    """
    size = source.stat().st_size
    before = _sent(net)
    again = measured(net, lambda: net.home.home.run("put", "--as", "again", source))
    check_durable(again.done.lines[-1])
    share, sent_mb = floor * size / 1e9 / again.done.seconds, (_sent(net) - before) / 1e6
    return Line("put, stored already", binary(size), {Unit.SHARE: share, **again.of_bytes(size), Unit.SENT_MB: sent_mb})


def _sent(net: Network) -> int:
    """Bytes of blocks that the home has sent to others so far."""
    return sum(int(node["sent"]) for node in net.home.home.ask("top", "--count", "1")["nodes"])


def _copies(folder: Path, source: Path) -> Finished:
    targets = [folder / f"copy{number}" for number in range(HOLDERS + 1)]
    done = references.copies(source, targets)
    for target in targets:
        target.unlink()
    return done


def _socket(folder: Path, source: Path) -> Finished:
    done = references.socket_to_file(source, target := folder / "received")
    target.unlink()
    return done


def _reference(what: str, size: int, runs: Sequence[Finished]) -> Line:
    kernel_seconds = statistics.mean(done.cpu.system for done in runs)
    rate = size / 1e6 / _seconds(runs)
    return Line(what, binary(size), {Unit.MB_PER_SECOND: rate, Unit.KERNEL_PER_GB: kernel_seconds * 1e9 / size})


def _share(ours: Measured, reference: Sequence[Finished]) -> float:
    """How fast it was, as a share of its reference, which was measured before and after: disks have moods."""
    return _seconds(reference) / ours.done.seconds


def _seconds(runs: Sequence[Finished]) -> float:
    return statistics.mean(float(done.lines[-1]["seconds"]) for done in runs)
