"""The members of a simulated network: real nodes on simulated hosts, and the commands that use them.

A `Grid` is one network. Each owner's node runs on the host of its name; each command is another host beside it, so
that a scenario may kill either.
"""

from __future__ import annotations

import asyncio
import io
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final, Protocol

from capsa.client.catalog.current import Owner
from capsa.client.gets.reader import FileReader
from capsa.client.link import ControlClient
from capsa.client.puts.file_writer import FileWriter
from capsa.client.scan.jobs import Job, PutOptions, Stored
from capsa.client.scan.sources import StreamSource
from capsa.core.control.commands import Greet
from capsa.core.control.status import Peers, Status
from capsa.core.files.caps import Cap
from capsa.core.files.pages import Shape
from capsa.core.ids import Buffer, NetworkId
from capsa.core.keys import DeviceKey, Ed25519Key, OwnerKeys
from capsa.core.members.former import NetworkIdentity
from capsa.core.members.statements import certify, found, invite, join, network_id
from capsa.core.messages import Message, Request
from capsa.core.signatures import encode_signed
from capsa.errors import CapsaError
from capsa.net.local import connect
from capsa.net.rpc import Reply
from capsa.net.session import Session
from capsa.node.app import Node
from capsa.node.settings import NodeConfig, Timing
from capsa.testing.world.places import SimPlaces
from capsa.testing.world.sources import START, SeededEntropy
from capsa.testing.world.wires import Link
from capsa.testing.world.world import Host, World

SHAPE: Final = Shape(chunk_size=1024, fanout=4, inline_max=512, pack_size=3072, cut_size=256)
"""Tiny chunk and pack sizes, so that a file of a few kilobytes has a Merkle tree with several levels."""
TIMING: Final = Timing(tick=4.0, sync=30.0, transfer=5.0, ask=5.0, dial_retry=0.5, dial_retry_max=4.0)
"""The default timing of simulated nodes, whose long ticks make idle time cheap.

With even longer ticks, a quiet node would be suspected before it was pinged.
"""
BRISK: Final = Timing(replicate=2.0, transfer=5.0, ask=5.0, dial_retry=0.5, dial_retry_max=4.0)
"""Timing for simulated nodes with a real node's tick and gossip intervals, for tests of how soon something happens."""
PAGE_SIZE: Final = 1000
"""The size in bytes up to which a simulated node takes a block for a Merkle tree page rather than file data.

It is above the size of all pages of `SHAPE`, and below that of a chunk.
"""
SEGMENT_SIZE: Final = 32 * 1024
CAPACITY: Final = 10**9
PEER_PORT: Final = 1
CONTROL_PORT: Final = 2

_CONTROL_LINK: Final = Link(latency_s=50e-6)
_POLL_SECONDS: Final = 0.25
_DEFAULT_OPTIONS: Final = PutOptions()
_MEETING_SECONDS_MAX: Final = 60.0


class Content(StreamSource):
    """A `Source` over bytes: the same at each opening."""

    def __init__(self, data: bytes) -> None:
        super().__init__(io.BytesIO(data), size=len(data), mtime_ns=int(START) * 10**9)


@dataclass(frozen=True, slots=True, repr=False)
class Member:
    """The keys and node configuration of one computer in a simulated network."""

    keys: OwnerKeys
    device: DeviceKey
    config: NodeConfig
    make_node: Callable[..., Node] = Node
    """The factory that creates the node at each start, with the arguments of `Node`."""
    places: SimPlaces = field(default_factory=SimPlaces)
    """The computer's simulated mount points and buckets."""

    @property
    def name(self) -> str:
        return self.config.name

    def in_network(self, identity: NetworkIdentity) -> Member:
        """Return this computer as a member of another network."""
        config = replace(
            self.config,
            network=identity.network,
            secret=identity.secret,
            credentials=identity.statements,
            bootstrap=identity.addresses,
        )
        return replace(self, config=config)

    async def serve(self, host: Host) -> None:
        """Run this member's node on a simulated host."""
        node = self.make_node(
            self.config,
            disk=host.disk,
            transports={host.transport.scheme: host.transport},
            clock=host.clock,
            entropy=host.entropy,
            workers=host.workers,
            places=self.places,
        )
        await node.run()


@dataclass(frozen=True, slots=True)
class SimulatedClient:
    """The client with which a simulated command talks to its node, and stores and reads files."""

    link: ControlClient
    files: FileWriter
    reader: FileReader
    host: Host

    def put_each(self, contents: Mapping[str, bytes], options: PutOptions = _DEFAULT_OPTIONS) -> AsyncIterator[Stored]:
        """Store contents by path, and yield each file's result as soon as it is acknowledged."""
        return self.files.put(
            [Job(path, partial(Content, data), len(data)) for path, data in contents.items()], options
        )

    async def put(self, contents: Mapping[str, bytes], options: PutOptions = _DEFAULT_OPTIONS) -> list[Stored]:
        """Store contents by path, and return each file's result."""
        return [stored async for stored in self.put_each(contents, options)]

    async def get(self, cap: Cap) -> bytes:
        """Return a whole file."""
        out = io.BytesIO()
        await self.reader.read(await self.reader.open(cap), out)
        return out.getvalue()

    async def get_path(self, path: str) -> bytes | None:
        """Return the content of a path's current version; None if it has none."""
        view = await (await self.files.catalog.contents()).look_up(path)
        return None if view.current is None else await self.get(view.current.cap)


type Work[T] = Callable[[SimulatedClient], Awaitable[T]]


class CommandObserver(Protocol):
    """An observer of all messages between simulated commands and their nodes."""

    def asked(self, home: str, message: Message) -> None:
        """Observe a command's request before it is sent."""
        ...

    def answered(self, home: str, message: Message, answer: Message) -> None:
        """Observe the node's answer to a command's request."""
        ...


def _observed(session: Session, home: str, observer: CommandObserver) -> Session:
    """Return the same session, whose calls are observed."""
    call = session.call

    async def heard[R: Message](message: Request[R], payload: Sequence[Buffer] = (), **how: Any) -> Reply[R]:
        observer.asked(home, message)
        reply = await call(message, payload, **how)
        observer.answered(home, message, reply.body)
        return reply

    session.call = heard  # type: ignore[method-assign]
    return session


class Grid:
    """A simulated capsa network with one member for each name. The first member founds it, and invites the others.

    The members named in `bare` store no blocks for others. Each invited member initially knows only the founder's
    address.
    """

    def __init__(
        self, world: World, names: Sequence[str], *, bare: Sequence[str] = (), copies: int = 3, timing: Timing = TIMING
    ) -> None:
        self._world = world
        self._timing = timing
        self._entropy = SeededEntropy(world.seed, "circle")
        self._commands: dict[str, list[Host]] = {name: [] for name in names}
        self.seeds: dict[bytes, bytes] = {}
        """What the keys of each owner and each device are derived from, by their ids."""
        self.observer: CommandObserver | None = None
        """Sees what commands and their nodes say; set it before they start."""
        self.packs = False
        """Whether commands write packs."""
        self._secret = self._entropy.take(32)
        self._founder, *guests = names
        owner, device = self._new_keys()
        founding = found(
            owner.signing, nonce=self._entropy.take(16), created=int(START), name=self._founder, copies=copies
        )
        self._founding = encode_signed(founding)
        self._network = network_id(founding)
        certificate = certify(owner.signing, device, self._network, created=int(START))
        first = self._member(self._founder, owner, device, (encode_signed(certificate),), ())
        self.members: dict[str, Member] = {self._founder: first}
        for name in guests:
            self.members[name] = self.newcomer(name, self.invite(), via=self._founder)
        for name in bare:
            self.change(name, capacity=0)

    # --- who is in it

    def invite(self, expires: int = 0, *, by: str = "") -> tuple[bytes, Ed25519Key]:
        """Return a signed invite and its one-time key. The inviter is the member named `by`, or else the founder."""
        one_time = Ed25519Key(self._entropy.take(32))
        inviter = self.members[by or self._founder].keys.signing
        grant = invite(inviter, self._network, one_time=one_time.public, created=int(START), expires=expires)
        return encode_signed(grant), one_time

    def newcomer(self, name: str, invitation: tuple[bytes, Ed25519Key], *, via: str, again: str = "") -> Member:
        """Create an invited member who knows the address of the node `via`. Call `add` to register the member.

        If `again` names an existing computer, its owner is invited again instead of a new owner.
        """
        grant, one_time = invitation
        owner, device = self._new_keys()
        owner = self.members[again].keys if again else owner
        joining = join(one_time, owner.signing, self._network, created=int(START), name=name)
        certificate = certify(owner.signing, device, self._network, created=int(START))
        credentials = (grant, encode_signed(joining), encode_signed(certificate))
        return self._member(name, owner, device, credentials, (f"sim://{via}:{PEER_PORT}",))

    def new_device(self, name: str, *, of: str, via: str) -> Member:
        """Create an additional computer for the owner of the computer `of`, as `capsa recover` does.

        It knows the address of the node `via`. Call `add` to register it.
        """
        owner, device = self.members[of].keys, self._new_device_key()
        certificate = certify(owner.signing, device, self._network, created=int(START))
        return self._member(name, owner, device, (encode_signed(certificate),), (f"sim://{via}:{PEER_PORT}",))

    def founder_elsewhere(self, name: str, *, copies: int) -> Member:
        """Create a new owner's computer that is alone in another network. Call `add` to register it."""
        owner, device = self._new_keys()
        founding = found(owner.signing, nonce=self._entropy.take(16), created=int(START), name=name, copies=copies)
        certificate = certify(owner.signing, device, network_id(founding), created=int(START))
        signed = (encode_signed(founding), encode_signed(certificate))
        identity = NetworkIdentity(network_id(founding), self._entropy.take(32), signed, ())
        return self._member(name, owner, device, (), ()).in_network(identity)

    def follow(self, name: str) -> None:
        """Create further invites, members and computers in the network that a member's computer has founded."""
        config = self.members[name].config
        self._founder, self._founding = name, config.credentials[0]
        self._network, self._secret = config.network, config.secret

    def add(self, member: Member) -> None:
        """Register a member's computer, so that it can be started and can run commands."""
        self.members[member.name] = member
        self._commands[member.name] = []

    def change(self, name: str, **settings: object) -> None:
        """Change the settings of a member's node, from its next start on."""
        member = self.members[name]
        self.members[name] = replace(member, config=replace(member.config, **settings))  # type: ignore[arg-type]

    def places(self, name: str) -> SimPlaces:
        """Return a computer's simulated mount points."""
        return self.members[name].places

    @property
    def network(self) -> NetworkId:
        return self._network

    def host(self, name: str) -> Host:
        """Return the machine of a member's node."""
        return self._world.host(name)

    def _new_keys(self) -> tuple[OwnerKeys, DeviceKey]:
        keys = OwnerKeys.from_entropy(seed := self._entropy.take(32))
        self.seeds[keys.owner] = seed
        return keys, self._new_device_key()

    def _new_device_key(self) -> DeviceKey:
        device = DeviceKey(seed := self._entropy.take(32))
        self.seeds[device.node] = seed
        return device

    def _member(
        self, name: str, keys: OwnerKeys, device: DeviceKey, credentials: tuple[bytes, ...], bootstrap: tuple[str, ...]
    ) -> Member:
        config = NodeConfig(
            network=self._network,
            secret=self._secret,
            device=device,
            owner=keys.owner,
            name=name,
            listen=(f"sim://{name}:{PEER_PORT}",),
            bootstrap=bootstrap,
            capacity=CAPACITY,
            control=f"sim://{name}:{CONTROL_PORT}",
            credentials=(self._founding, *credentials),
            segment_size=SEGMENT_SIZE,
            page_size=PAGE_SIZE,
            timing=self._timing,
        )
        return Member(keys, device, config)

    # --- nodes

    def start(self, *names: str) -> None:
        """Start these members' nodes; without names, all."""
        for name in names or self.members:
            self.host(name).start(self.members[name].serve)

    async def wait_connected(self, *names: str) -> float:
        """Wait until the named nodes (by default all) see each other as alive; return the seconds that this took."""
        names = names or tuple(self.members)
        loop = asyncio.get_running_loop()
        begun = loop.time()
        wanted = {bytes(self.members[name].device.node) for name in names}

        async def see(client: SimulatedClient) -> None:
            async with asyncio.timeout(_MEETING_SECONDS_MAX):
                while True:
                    reply = await client.link.ask(Peers())
                    if wanted <= {line.node for line in reply.nodes if line.state == "alive"}:
                        return
                    await asyncio.sleep(_POLL_SECONDS)

        for name in names:
            await self.run(name, see)
        return loop.time() - begun

    async def gather(self) -> None:
        """Start all nodes, and wait until they are connected."""
        self.start()
        await self.wait_connected()

    async def wait_replicated(self, name: str, *, within: float) -> None:
        """Wait until a node reports no under-replicated data. Raises `TimeoutError` after `within` seconds."""

        async def watch(client: SimulatedClient) -> None:
            async with asyncio.timeout(within):
                while True:
                    if not (await client.link.ask(Status())).underreplicated:
                        return
                    await asyncio.sleep(_POLL_SECONDS)

        await self.run(name, watch)

    # --- commands

    def command(self, name: str, work: Work[object], *, failed: Callable[[CapsaError], None] | None = None) -> Host:
        """Start a command that uses a member's node, and return the separate host on which it runs.

        A `CapsaError` is passed to `failed`. Without that callback, the error ends the simulation.
        """
        commands = self._commands[name]
        host = self._world.host(f"{name}-command-{len(commands) + 1}")
        commands.append(host)
        self._world.network.set_link(name, host.name, _CONTROL_LINK)
        member = self.members[name]

        async def main(host: Host) -> None:
            control = f"sim://{name}:{CONTROL_PORT}"

            async def dial() -> Session:
                session = await connect(host.transport, control)
                return session if self.observer is None else _observed(session, name, self.observer)

            link = ControlClient(dial)
            try:
                facts = await link.ask(Greet())
                owner = Owner(
                    member.keys, member.config.network, member.device.node, facts.copies, facts.raised_by, facts.lowered
                )
                files = FileWriter(
                    link,
                    owner,
                    workers=host.workers,
                    clock=host.clock,
                    entropy=host.entropy,
                    shape=SHAPE,
                    packs=self.packs,
                )
                # Simulated files are too short for a reader to measure its speed, so it asks for runs at once.
                reader = FileReader(link, workers=host.workers, shape=SHAPE, run_rate=0)
                await work(SimulatedClient(link, files, reader, host))
            except CapsaError as error:
                if failed is None:
                    raise
                failed(error)
            finally:
                link.close()

        host.start(main)
        return host

    async def run[T](self, name: str, work: Work[T]) -> T:
        """Run a command on a member's computer, and return its result."""
        results: list[T] = []

        async def main(client: SimulatedClient) -> None:
            results.append(await work(client))

        await self.command(name, main).ended()
        return results[0]

    async def attempt[T](self, name: str, work: Work[T]) -> T | CapsaError | None:
        """Run a command, and return its result, its error, or None if it was killed."""
        outcomes: list[T | CapsaError] = []

        async def main(client: SimulatedClient) -> None:
            outcomes.append(await work(client))

        await self.command(name, main, failed=outcomes.append).ended()
        return outcomes[0] if outcomes else None

    async def put(
        self, name: str, contents: Mapping[str, bytes], options: PutOptions = _DEFAULT_OPTIONS
    ) -> dict[str, Stored]:
        """Store contents from a member's computer, and return the results by path."""
        stored = await self.run(name, lambda client: client.put(contents, options))
        return {one.path: one for one in stored}

    async def get(self, name: str, cap: Cap) -> bytes:
        """Read a file by its cap on a member's computer."""
        return await self.run(name, lambda client: client.get(cap))

    async def get_path(self, name: str, path: str) -> bytes | None:
        """Read a file by its path on its owner's computer; None if the catalog has no such path."""
        return await self.run(name, lambda client: client.get_path(path))

    async def cut_power(self, name: str) -> None:
        """Cut a computer's power, and wait until its node and its commands have ended."""
        for host in self.power_off(name):
            await host.ended()

    def power_off(self, name: str) -> list[Host]:
        """Cut a computer's power without waiting, and return the hosts of its node and its running commands."""
        hosts = [self.host(name), *(host for host in self._commands[name] if host.running)]
        for host in hosts:
            host.power_off()
        return hosts
