"""The simulated network, which gives each host a transport, and injects latency, resets and partitions.

Addresses are `sim://host:port`. A dead process refuses dials at once; a cut wire swallows them until the dial's
deadline, holds what is under way, and breaks connections that wait too long for an answer.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from functools import partial
from itertools import count
from typing import Final

from capsa.errors import RefusedError, UnreachableError, UsageError
from capsa.net.base import Receiver, ReceiverFactory
from capsa.testing.world.connections import End
from capsa.testing.world.sources import seeded_rng
from capsa.testing.world.trace import Trace
from capsa.testing.world.wires import Bottleneck, Link, Tap, Wire

DIAL_SECONDS: Final = 10.0
"""The timeout for a connection attempt that gets no answer."""
# The range of ephemeral ports begins here (RFC 6335).
_FIRST_PORT: Final = 49152
_LOOPBACK: Final = Link(latency_s=30e-6)
# Latencies range from that of a local network to that across a continent.
_LATENCY_SECONDS: Final = (0.0005, 0.08)


def parse_address(address: str) -> tuple[str, int]:
    """Return the host and port of `sim://host:port`; raises `UsageError`."""
    host, colon, port = address.removeprefix("sim://").rpartition(":")
    if not (
        address.startswith("sim://") and colon and host and port.isascii() and port.isdigit() and int(port) < 2**16
    ):
        raise UsageError(f"{address} is not an address of the simulated network.", "Write sim://host:port.")
    return host, int(port)


class SimNetwork:
    """Hosts, the wires between them, and the connections that are open."""

    def __init__(self, seed: int, trace: Trace) -> None:
        self._seed = seed
        self._trace = trace
        self._wires: dict[tuple[str, str], Wire] = {}
        self._listening: dict[tuple[str, int], ReceiverFactory] = {}
        self._connections: dict[int, tuple[str, str, End, End]] = {}
        self._numbers = count()
        self.tap: Tap | None = None
        """Sees every byte sent; set it before the hosts start."""

    def transport(self, host: str) -> SimTransport:
        """Return a transport for the process that now runs on `host`."""
        return SimTransport(self, host)

    def set_link(self, a: str, b: str, link: Link) -> None:
        """Set the latency, bandwidth and reliability between two hosts, in both directions."""
        self._wire(a, b).link = self._wire(b, a).link = link

    def narrow(self, source: str, targets: Iterable[str], bandwidth_bytes_per_s: float) -> None:
        """Limit the combined upload bandwidth from one host to the given hosts."""
        uplink = Bottleneck(bandwidth_bytes_per_s)
        for target in targets:
            self._wire(source, target).uplink = uplink

    def slow_down(self, host: str, others: Iterable[str], bandwidth_bytes_per_s: float) -> None:
        """Give a host one slow connection to the other hosts, with this bandwidth in each direction."""
        uplink = Bottleneck(bandwidth_bytes_per_s)
        downlink = Bottleneck(bandwidth_bytes_per_s)
        for other in others:
            self._wire(host, other).uplink = uplink
            self._wire(other, host).downlink = downlink

    def partition(self, one: Iterable[str], other: Iterable[str]) -> None:
        """Cut all wires between two groups of hosts, until `heal`; cuts add up."""
        one, other = set(one), set(other)
        self.silence(one, to=other)
        self.silence(other, to=one)

    def silence(self, sources: Iterable[str], *, to: Iterable[str]) -> None:
        """Create a one-way partition until `heal`: data from the hosts in `sources` no longer reaches those in `to`."""
        sources, targets = sorted(sources), sorted(to)
        self._trace.note("silence", ",".join(sources), ",".join(targets))
        for source in sources:
            for target in targets:
                self._wire(source, target).cut = True

    def heal(self) -> None:
        """End all partitions, and deliver the data that they have held back."""
        self._trace.note("heal")
        for wire in self._wires.values():
            wire.cut = False
        for _, _, client, server in self._connections.values():
            client.resume()
            server.resume()

    def lose(self, a: str, b: str) -> None:
        """Break all connections between two hosts; both hear of it at once."""
        self._trace.note("lose", a, b)
        for one, other, client, server in list(self._connections.values()):
            if {one, other} == {a, b}:
                client.lose()
                server.lose()

    def crash(self, host: str) -> None:
        """Stop listening on `host`, whose process crashed, and break its connections."""
        for address in [address for address in self._listening if address[0] == host]:
            del self._listening[address]
        for one, other, client, server in list(self._connections.values()):
            if one == host:
                client.abort()
            if other == host:
                server.abort()

    # `SimTransport` and `SimListener` call the following methods.

    def listen(self, host: str, port: int, accept: ReceiverFactory) -> int:
        """Listen; return the port. Raises `RefusedError` if it is in use."""
        if port == 0:
            port = next(port for port in count(_FIRST_PORT) if (host, port) not in self._listening)
        if (host, port) in self._listening:
            raise RefusedError(f"Port {port} of {host} is in use.", "Choose another one.")
        self._listening[host, port] = accept
        return port

    def stop_listening(self, host: str, port: int, accept: ReceiverFactory) -> None:
        """Listen no more; a repeat does nothing, even if somebody else listens there by now."""
        if self._listening.get((host, port)) is accept:
            del self._listening[host, port]

    def connect(self, source: str, target: str, port: int, receiver: Receiver) -> tuple[End, asyncio.Future[None]]:
        """Dial a port; the future ends when the connection opens, or with `UnreachableError`."""
        number = next(self._numbers)
        self._trace.note("dial", source, f"{target}:{port}")
        local, remote = f"sim://{source}:{_FIRST_PORT + number % (2**16 - _FIRST_PORT)}", f"sim://{target}:{port}"
        opened: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        open_ends = {local, remote}

        def answered() -> Receiver:
            if not opened.done():
                opened.set_result(None)
            return receiver

        def knocked() -> Receiver | None:
            accept = self._listening.get((target, port))
            self._trace.note("knock", remote, local, "refused" if accept is None else "accepted")
            return None if accept is None else accept()

        def ended(end: str, _: Exception | None) -> None:
            open_ends.discard(end)
            if not open_ends:
                del self._connections[number]
            if end == local and not opened.done():
                opened.set_exception(UnreachableError(f"{remote} does not answer."))

        client = End(
            self._trace, local=local, remote=remote, answers=False, opening=answered, on_end=partial(ended, local)
        )
        server = End(
            self._trace, local=remote, remote=local, answers=True, opening=knocked, on_end=partial(ended, remote)
        )
        self._connections[number] = source, target, client, server
        End.join(client, server, self._wire(source, target), self._wire(target, source))
        return client, opened

    def _wire(self, source: str, target: str) -> Wire:
        if (source, target) not in self._wires:
            # The names are sorted, so that both directions get the same latency.
            one, other = sorted((source, target))
            latency = seeded_rng(self._seed, f"latency {one} {other}").uniform(*_LATENCY_SECONDS)
            link = _LOOPBACK if source == target else Link(latency)
            rng = seeded_rng(self._seed, f"wire {source} {target}")
            self._wires[source, target] = Wire(source, target, link, rng, self._on_sent)
        return self._wires[source, target]

    def _on_sent(self, source: str, target: str, data: bytes) -> None:
        if self.tap is not None:
            self.tap(source, target, data)


class SimListener:
    """A `Listener` of a host."""

    def __init__(self, network: SimNetwork, host: str, port: int, accept: ReceiverFactory) -> None:
        self._network = network
        self._host = host
        self._port = port
        self._accept = accept

    @property
    def address(self) -> str:
        return f"sim://{self._host}:{self._port}"

    async def close(self) -> None:
        self._network.stop_listening(self._host, self._port, self._accept)


class SimTransport:
    """One process's `Transport`. After `halt` every call is cancelled: the process is gone."""

    def __init__(self, network: SimNetwork, host: str) -> None:
        self._network = network
        self._host = host
        self._halted = False

    @property
    def scheme(self) -> str:
        return "sim"

    def halt(self) -> None:
        """Disable this transport because its process has crashed. A repeat does nothing."""
        self._halted = True

    async def listen(self, address: str, accept: ReceiverFactory) -> SimListener:
        host, port = parse_address(address)
        self._check_alive()
        if host != self._host:
            raise RefusedError(f"{address} is not an address of {self._host}.", "Listen on an address of your own.")
        return SimListener(self._network, host, self._network.listen(host, port, accept), accept)

    async def dial(self, address: str, receiver: Receiver) -> End:
        host, port = parse_address(address)
        self._check_alive()
        end, opened = self._network.connect(self._host, host, port, receiver)
        try:
            async with asyncio.timeout(DIAL_SECONDS):
                await opened
        except TimeoutError:
            end.abort()
            raise UnreachableError(f"{address} does not answer.") from None
        except asyncio.CancelledError:
            end.abort()
            raise
        return end

    def _check_alive(self) -> None:
        if self._halted:
            raise asyncio.CancelledError
