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
from typing import Final, TypeAlias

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

Step: TypeAlias = tuple[str, Callable[[int], object], int, int]
"""Its name, what does it to the piece of a number, and how often a put and a get do it."""


def _steps(folder: Path, stack: ExitStack) -> Iterator[Step]:
    plain, sealed = memoryview(bytearray(os.urandom(_PIECE))), memoryview(bytearray(_PIECE + _TAG_SIZE))
    cipher = AESGCM(os.urandom(32))
    grown = stack.enter_context((folder / "grown").open("wb", buffering=0))

    def write(number: int) -> None:
        grown.write(plain)
        if number % _PIECES_A_SYNC == _PIECES_A_SYNC - 1:
            os.fdatasync(grown.fileno())
            os.posix_fadvise(grown.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # as stores do

    yield "write to the disk, synced", write, 1 + HOLDERS, 1
    ground.make_file(folder / "cached", _PIECES * _PIECE)
    cached = stack.enter_context((folder / "cached").open("rb", buffering=0))
    yield "read from the page cache", lambda number: os.preadv(cached.fileno(), [plain], number * _PIECE), 1, 1
    yield "hash (BLAKE3)", lambda number: blake3(plain).digest(), 3 + 1 + HOLDERS, 3
    yield "seal (AES-256-GCM)", lambda number: cipher.encrypt_into(_NONCE, plain, None, sealed), 1 + HOLDERS, 1
    yield "open what is sealed", lambda number: cipher.decrypt_into(_NONCE, sealed, None, plain), HOLDERS, 2
    with socket.create_server(("127.0.0.1", 0)) as server:
        tcp = socket.create_connection(server.getsockname()), server.accept()[0]
    yield "send and receive over TCP", _sending(*tcp, plain, stack), HOLDERS, 1
    yield "the same over a Unix socket", _sending(*socket.socketpair(), plain, stack), 1, 1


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


def _cpu_ms(do: Callable[[int], object]) -> float:
    """For one piece: the median of some rounds, after one that counts for nothing."""
    rounds = []
    for _ in range(1 + _ROUNDS):
        began = time.process_time()
        for number in range(_PIECES):
            do(number)
        rounds.append((time.process_time() - began) * 1000 / _PIECES)
    return statistics.median(rounds[1:])


def _print(folder: Path) -> None:
    ms_a_gb = 1e9 / _PIECE
    put = get = 0.0
    with ExitStack() as stack:
        print("| step | CPU-ms/MiB | in a put | in a get |\n|---|---|---|---|")
        for name, do, in_put, in_get in _steps(folder, stack):
            cost = _cpu_ms(do)
            put, get = put + cost * in_put, get + cost * in_get
            print(f"| {name} | {cost:.2f} | {in_put} | {in_get} |", flush=True)
    print(f"| all of them, CPU-s/GB | | {put * ms_a_gb / 1000:.1f} | {get * ms_a_gb / 1000:.1f} |")


def main(arguments: Sequence[str] | None = None) -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.steps", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--folder", type=Path, default=Path("/var/tmp"), help="on the disk to measure (/var/tmp)")
    options = parser.parse_args(arguments)
    with telling_failures():
        ground.check(options.folder, _PIECE * _PIECES * (2 + _ROUNDS))
        with tempfile.TemporaryDirectory(prefix="capsa-bench-", dir=options.folder) as folder:
            _print(Path(folder))


if __name__ == "__main__":
    main()
