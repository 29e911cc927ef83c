"""What each transport costs, on loopback and on a slow link: `python -m benchmarks.transports [SCHEME ...]`.

For each transport, two sessions in processes of their own; for comparison, a bare socket. CPU time is that of both.
With `--put`, whole nodes that listen by this transport only, and a `put` of that size: the share of the line it fills.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, NamedTuple

from benchmarks import ground
from benchmarks.figures import Unit
from benchmarks.link import slow_link
from benchmarks.network import network
from benchmarks.processes import HERE, Place, telling_failures
from benchmarks.telling import binary
from benchmarks.transport_endpoints import PLAIN
from benchmarks.workloads.file import put
from benchmarks.workloads.uplink import DELAY_SECONDS, LOSS, RATE
from capsa.core.text.quantities import parse_size
from capsa.net.transports.table import SCHEMES
from tests.net.certificates import make_certificate

_BLOCK_SIZE: Final = 1024 * 1024
_LINES: Final = {"50 ms": 0.0, "50 ms, one packet in 200 lost": LOSS}


class Cost(NamedTuple):
    """Of one transport: bytes and round trips a second, and CPU seconds for 10⁹ bytes."""

    rate: float
    round_trips: float
    cpu: float


def measure(scheme: str, near: Place, far: Place, *, pings: int, blocks: int) -> Cost:
    """Send so many blocks of 1 MiB from `near` to `far`, after so many questions and answers."""

    def start(place: Place, *words: str) -> subprocess.Popen[bytes]:
        command = [*place.within, sys.executable, "-m", "benchmarks.transport_endpoints", *words]
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    with tempfile.TemporaryDirectory() as folder:
        make_certificate(Path(folder), far.address)
        with start(far, "listen", folder, scheme, far.address) as listening:
            address = _next(listening)["address"]
            with start(near, "dial", folder, address, str(pings), str(blocks)) as dialling:
                sent = _next(dialling)
            assert listening.stdin is not None
            listening.stdin.close()
            taken = _next(listening)
    size = blocks * _BLOCK_SIZE
    return Cost(size / sent["sending"], pings / sent["asking"], (sent["cpu"] + taken["cpu"]) * 1e9 / size)


def _next(process: subprocess.Popen[bytes]) -> dict[str, Any]:
    assert process.stdout is not None
    line: dict[str, Any] = json.loads(process.stdout.readline())
    return line


def compare(
    title: str, schemes: Sequence[str], near: Place, far: Place, *, pings: int, blocks: int, turns: int
) -> None:
    """Print a table of all transports. The best of all turns counts: other programs only make it slower."""
    print(f"\n{title}\n{'scheme':6} {'MB/s':>8} {'round trips/s':>14} {'CPU-s/GB':>9} {'of tcp':>7}")
    plain = 0.0
    for scheme in schemes:
        costs = [measure(scheme, near, far, pings=pings, blocks=blocks) for _ in range(turns)]
        rate, trips = max(cost.rate for cost in costs), max(cost.round_trips for cost in costs)
        cpu = min(cost.cpu for cost in costs)
        plain = cpu if scheme == "tcp" else plain
        share = f"{cpu / plain:.2f}" if plain else ""
        print(f"{scheme:6} {rate / 1e6:8.1f} {trips:14.0f} {cpu:9.2f} {share:>7}", flush=True)


def compare_puts(title: str, schemes: Sequence[str], near: Place, far: Place, *, size: int, rate: float) -> None:
    """Print which share of the line's rate a `put` of so many bytes fills, its start and end included.

    A bare socket stands beside that, which only sends them.
    """
    print(f"\nput of {binary(size)} over {title}\n{'scheme':6} {'of line':>8} {'CPU-s/GB':>9}")
    for scheme in schemes:
        if scheme == PLAIN:
            cost = measure(PLAIN, near, far, pings=1, blocks=max(1, size // _BLOCK_SIZE))
            print(f"{PLAIN:6} {cost.rate / rate:8.2f} {cost.cpu:9.1f}", flush=True)
            continue
        with tempfile.TemporaryDirectory() as name:
            ground.make_file(source := (folder := Path(name)) / "source", size)
            certificate = make_certificate(folder, near.address, far.address).certificate
            trusting = ("env", f"SSL_CERT_FILE={certificate}")
            at_near, at_far = (
                replace(
                    place,
                    within=(*place.within, *trusting),
                    scheme=scheme,
                    settings=f'tls_certificate = "{certificate}"\n',
                )
                for place in (near, far)
            )
            with network(folder / "homes", home_at=at_near, others_at=at_far) as net:
                putting, _ = put(net, source)
        share = size / putting.done.seconds / rate
        print(f"{scheme:6} {share:8.2f} {putting.of_bytes(size)[Unit.CPU_PER_GB]:9.1f}", flush=True)


def main() -> None:
    schemes = [PLAIN, *(scheme for scheme in SCHEMES if scheme != "iroh")]  # which sends multicast
    parser = argparse.ArgumentParser(prog="python -m benchmarks.transports", description="Compare all transports.")
    parser.add_argument("schemes", nargs="*", metavar="SCHEME", default=schemes, help=f"of {', '.join(SCHEMES)}")
    parser.add_argument("--turns", type=int, default=3, help="how often each is measured; the best counts")
    parser.add_argument("--put", type=parse_size, metavar="SIZE", help="compare `put` of a file of this size instead")
    parser.add_argument("--mbit", type=float, default=RATE * 8 / 1e6, help="the slow line's rate, in Mbit/s")
    options = parser.parse_args()
    rate = options.mbit * 1e6 / 8
    with telling_failures():
        if not options.put:
            compare("loopback", options.schemes, HERE, HERE, pings=2000, blocks=256, turns=options.turns)
        for line, loss in _LINES.items():
            title = f"{options.mbit:g} Mbit/s, {line}"
            with slow_link(rate, DELAY_SECONDS, loss) as (near, far):
                if options.put:
                    compare_puts(title, options.schemes, near, far, size=options.put, rate=rate)
                else:
                    compare(title, options.schemes, near, far, pings=20, blocks=64, turns=options.turns)


if __name__ == "__main__":
    main()
