"""The composition root: build a node from its components.

The simulated world runs this very class; it replaces only disk, transports, clock, entropy and workers.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from functools import partial
from urllib.parse import urlsplit

from msgspec import Struct

from capsa.core.control.commands import COMMAND_MESSAGES
from capsa.core.health.event_log import Observation
from capsa.core.ids import NodeId
from capsa.core.wire.envelope import Codec
from capsa.errors import leading
from capsa.net.base import Transport
from capsa.net.channel import Channel, ChannelOwner
from capsa.net.lan import Discovery
from capsa.net.local import CommandServer
from capsa.net.router.base import RouterLink
from capsa.net.session import Handler, Session
from capsa.net.throttle import RateLimit
from capsa.node.blocks.pause import MachineProbe, Pause
from capsa.node.context import NodeContext
from capsa.node.control.server import CommandHandlers, Shutdown
from capsa.node.copies.stack import ReplicationStack
from capsa.node.maintenance import Maintenance
from capsa.node.observer import NodeObserver
from capsa.node.peer_handlers import PeerHandlers
from capsa.node.peer_stack import PeerStack
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage
from capsa.node.store.network_state import NetworkStateWriter
from capsa.node.targets.keeper import TargetKeeper
from capsa.runtime import Clock, Entropy, Workers, wait_at_most
from capsa.stores.bucket.base import Bucket
from capsa.stores.disk import Disk
from capsa.stores.targets.contents import Places


class Ready(Struct, frozen=True):
    """A node that is up: its id, and the addresses that it listens on, ports resolved."""

    node: NodeId
    listen: tuple[str, ...]


class Node:
    """One running home. `run` until cancelled."""

    def __init__(
        self,
        config: NodeConfig,
        *,
        disk: Disk,
        transports: Mapping[str, Transport],
        clock: Clock,
        entropy: Entropy,
        workers: Workers,
        control: Transport | None = None,
        discovery: Discovery | None = None,
        router: RouterLink | None = None,
        upload: RateLimit | None = None,
        bucket: Bucket | None = None,
        places: Places | None = None,
        probe: MachineProbe | None = None,
    ) -> None:
        """`upload` is the limit that the `transports` keep to, for the owner to change. A `bucket` has the store.

        Targets are reached through `places`; without these, the node has none. Without a `probe`, it never pauses by
        itself. Commands connect by `control`, or else by one of the `transports`. A local socket must not be among
        those, because other nodes name the addresses that are dialled with them.
        """
        self._config = config
        self._control_transport = control
        self.open_storage = partial(
            Storage.open, config, disk=disk, clock=clock, entropy=entropy, workers=workers, bucket=bucket
        )
        """Opens what the node keeps; for a caller that does not `run` it."""
        self._transports = transports
        self._clock = clock
        self._entropy = entropy
        self._workers = workers
        self._discovery = discovery
        self._router = router
        self._upload = upload
        self._places = places
        self._probe = probe
        self._pause: Pause | None = None
        self._commands: CommandServer | None = None
        self.answer: Handler | None = None
        """Answers a command, once the node is ready."""
        self._observer: NodeObserver | None = None
        self._maintenance: Maintenance | None = None
        self._control: CommandHandlers | None = None
        self._boot = entropy.take(16)
        self.shutdown = Shutdown()
        """The owner's request to end it, for which the caller of `run` waits."""

    async def run(self, ready: Callable[[Ready], None] = lambda ready: None) -> None:
        """Serve until cancelled; `ready` is called once everything listens.

        Raises `HomeError` if the home was written by a newer capsa, `RefusedError` if an address is taken.
        """
        config, clock, entropy, workers = self._config, self._clock, self._entropy, self._workers
        try:
            async with self.open_storage() as storage:
                await self._run(NodeContext(config, storage, workers, clock, entropy), ready)
        except BaseExceptionGroup as errors:
            raise leading(errors) from None
        finally:
            if self._places is not None:
                await self._places.aclose()

    async def _run(self, context: NodeContext, ready: Callable[[Ready], None]) -> None:
        config = context.config
        peers = PeerStack(
            context,
            transports=self._between_nodes(),
            make_session=self._make_session,
            discovery=self._discovery,
            boot=self._boot,
            router=self._router,
        )
        await peers.open()
        replication = ReplicationStack(context, peers, self._probe)
        self._pause = replication.pause
        await replication.open()
        maintenance = Maintenance(context, peers, replication)
        targets = None
        if self._places is not None:
            targets = TargetKeeper(context, peers, replication, maintenance, self._places)
            await targets.open()

        def stores_remotely() -> bool:
            records = () if targets is None else targets.registry.records.values()
            has_remote = any(one.address.kind.uses_network for one in records)
            return has_remote or context.storage.bucket is not None or bool(peers.members.others())

        replication.pause.stores_remotely = stores_remotely
        control = CommandHandlers(context, peers, replication, maintenance, targets, self.shutdown, self._upload)
        self._observer = NodeObserver(context, peers, replication, maintenance, targets)
        handlers = PeerHandlers(context, peers, replication, maintenance)
        self.answer = control.handle
        self._maintenance, self._control = maintenance, control
        commands = self._commands = CommandServer(control.handle, COMMAND_MESSAGES, on_close=control.closed)

        async with asyncio.TaskGroup() as group:
            group.create_task(context.storage.guests.run())
            group.create_task(peers.serve(handlers.handle, replication.met))
            if targets:
                group.create_task(targets.run())
            group.create_task(commands.run())
            await peers.listeners.listen()
            if config.control is not None:
                transport = self._control_transport or self._transports[urlsplit(config.control).scheme]
                await commands.listen(transport, config.control)
            group.create_task(peers.run())
            group.create_task(replication.run())
            if config.serving:
                group.create_task(maintenance.run())
            if context.storage.bucket is not None and not config.read_only:
                group.create_task(NetworkStateWriter(context, peers).run())
            if peers.members.admitted:  # an invite made now has to say where this node listens
                await wait_at_most(config.timing.ask, peers.listeners.announced)
            ready(Ready(config.node, peers.listeners.addresses()))

    async def look(self) -> Observation | None:
        """Return what this node sees, for its log; None before it has begun."""
        return None if self._observer is None else await self._observer.look()

    def is_paused(self) -> bool:
        """Whether the node has paused by itself, on a metered connection or a low battery."""
        return self._pause is not None and self._pause.reason is not None

    def are_backups_paused(self) -> bool:
        """Whether the automatic pause holds back scheduled backups."""
        return self._pause is not None and self._pause.holds_backups

    async def maintain(self) -> None:
        """Do the maintenance that is due, before a node ends that ran only for commands.

        Commands that only read are not delayed by it.
        """
        if self._maintenance is not None and self._control is not None and self._control.was_asked_to_change:
            await self._maintenance.run_due()

    async def wait_unused(self) -> None:
        """Wait until no program asks anything of this node."""
        if self._commands is not None:
            await self._commands.wait_unused()

    def _between_nodes(self) -> Mapping[str, Transport]:
        """Return the transports to other nodes, for a subclass to wrap."""
        return self._transports

    def _make_session(self, channel: Callable[[ChannelOwner], Channel], codec: Codec, handler: Handler) -> Session:
        """Make a session with another node. The simulated world overrides this to watch, or to lie."""
        return Session(channel, codec, handler)
