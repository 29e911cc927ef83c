"""What each step of a put and of a get costs alone on this machine: the least that both can come to.

    python -m benchmarks.steps [--folder DIR]

Prints CPU milliseconds for 1 MiB, how often each byte takes the step, and the sums.
"""

from __future__ import annotations

import argparse
import os
import socket
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from threading import Thread
from typing import Final, NamedTuple, TypeAlias

from blake3 import blake3
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from benchmarks import ground
from benchmarks.network import HOLDERS
from benchmarks.processes import telling_failures

_PIECE: Final = 1024 * 1024
_PIECES: Final = 128
_ROUNDS: Final = 7
_PIECES_A_SYNC: Final = 8
_TAG_SIZE: Final = 16
_NONCE: Final = bytes(12)


class Times(NamedTuple):
    """A figure for each kind of work; `again` is a put of bytes that are stored already."""

    put: float
    get: float
    again: float = 0


Step: TypeAlias = tuple[str, Callable[[int], object], Times]
"""Its name, what does it to the piece of a number, and how often each byte takes it."""


def _steps(folder: Path, pieces: int, stack: ExitStack) -> Iterator[Step]:
    plain, sealed = memoryview(bytearray(os.urandom(_PIECE))), memoryview(bytearray(_PIECE + _TAG_SIZE))
    cipher = AESGCM(os.urandom(32))
    grown = stack.enter_context((folder / "grown").open("wb", buffering=0))

    def write(number: int) -> None:
        grown.write(plain)
        if number % _PIECES_A_SYNC == _PIECES_A_SYNC - 1:
            os.fdatasync(grown.fileno())
            os.posix_fadvise(grown.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # as stores do

    yield "write to the disk, synced", write, Times(1 + HOLDERS, 1)
    ground.make_file(folder / "cached", pieces * _PIECE)
    cached = stack.enter_context((folder / "cached").open("rb", buffering=0))
    yield (
        "read from the page cache",
        lambda number: os.preadv(cached.fileno(), [plain], number * _PIECE),
        Times(1, 1, 1),
    )
    yield "hash (BLAKE3)", lambda number: blake3(plain).digest(), Times(3 + 1 + HOLDERS, 3, 3)
    yield (
        "seal (AES-256-GCM)",
        lambda number: cipher.encrypt_into(_NONCE, plain, None, sealed),
        Times(1 + HOLDERS, 1, 1),
    )
    yield "open what is sealed", lambda number: cipher.decrypt_into(_NONCE, sealed, None, plain), Times(HOLDERS, 2)
    with socket.create_server(("127.0.0.1", 0)) as server:
        tcp = socket.create_connection(server.getsockname()), server.accept()[0]
    yield "send and receive over TCP", _sending(*tcp, plain, stack), Times(HOLDERS, 1)
    yield "the same over a Unix socket", _sending(*socket.socketpair(), plain, stack), Times(1, 1)


def _sending(
    sender: socket.socket, receiver: socket.socket, piece: memoryview, stack: ExitStack
) -> Callable[[int], object]:
    def receive() -> None:
        buffer = memoryview(bytearray(_PIECE))
        with receiver:
            while receiver.recv_into(buffer):
                pass

    receiving = Thread(target=receive)
    receiving.start()
    stack.callback(receiving.join)
    stack.callback(sender.close)
    return lambda number: sender.sendall(piece)


def _cpu_ms(do: Callable[[int], object], pieces: int) -> float:
    """For one piece: the median of some rounds, after one that counts for nothing."""
    rounds = []
    for _ in range(1 + _ROUNDS):
        began = time.process_time()
        for number in range(pieces):
            do(number)
        rounds.append((time.process_time() - began) * 1000 / pieces)
    return statistics.median(rounds[1:])


def floor(folder: Path, size: int) -> Times:
    """Return the CPU seconds that the steps take for 10⁹ bytes now, measured with about `size` bytes, or fewer."""
    return _sums(_measure(folder, max(1, min(_PIECES, size // _PIECE // (1 + _ROUNDS)))))


def _measure(folder: Path, pieces: int) -> list[tuple[str, float, Times]]:
    with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=folder) as room, ExitStack() as stack:
        return [(name, _cpu_ms(do, pieces), times) for name, do, times in _steps(Path(room), pieces, stack)]


def _sums(costs: Sequence[tuple[str, float, Times]]) -> Times:
    each = ([cost * count * 1e6 / _PIECE for count in times] for _, cost, times in costs)
    return Times(*map(sum, zip(*each, strict=True)))


def _print(costs: Sequence[tuple[str, float, Times]]) -> None:
    print("| step | CPU-ms/MiB | in a put | in a get | stored already |\n|---|---|---|---|---|")
    for name, cost, times in costs:
        print(f"| {name} | {cost:.2f} | {times.put} | {times.get} | {times.again} |")
    sums = _sums(costs)
    print(f"| all of them, CPU-s/GB | | {sums.put:.1f} | {sums.get:.1f} | {sums.again:.1f} |")


def main(arguments: Sequence[str] | None = None) -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.steps", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args(arguments)
    with telling_failures():
        ground.check(options.folder, _PIECE * _PIECES * (2 + _ROUNDS))
        _print(_measure(options.folder, _PIECES))


if __name__ == "__main__":
    main()
