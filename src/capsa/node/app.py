"""The composition root: build a node from its components.

The simulated world runs this very class; it replaces only disk, transports, clock, entropy and workers.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from urllib.parse import urlsplit

from msgspec import Struct

from capsa.core.control.commands import PairSession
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
from capsa.node.control.shortcuts import Shortcuts
from capsa.node.copies.stack import ReplicationStack
from capsa.node.disk_watch import DiskWatch, WatchedWorkers
from capsa.node.maintenance import Maintenance
from capsa.node.observer import NodeObserver
from capsa.node.peer_handlers import PeerHandlers
from capsa.node.peer_stack import PeerStack
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage
from capsa.node.store.network_state import NetworkStateWriter
from capsa.node.targets.keeper import TargetKeeper
from capsa.runtime import Clock, Entropy, TaskGroup, Workers, wait_at_most
from capsa.stores.bucket.base import Bucket
from capsa.stores.disk import Disk
from capsa.stores.targets.contents import Places


class Ready(Struct, frozen=True):
    """The id and the listening addresses, with their actual ports, of a node that has finished starting."""

    node: NodeId
    listen: tuple[str, ...]


class Node:
    """The daemon that serves one data directory. Call `run` to start it, and cancel that call to stop it."""

    def __init__(
        self,
        config: NodeConfig,
        *,
        disk: Disk,
        transports: Mapping[str, Transport],
        clock: Clock,
        entropy: Entropy,
        workers: Workers,
        places: Places,
        control: Transport | None = None,
        discovery: Discovery | None = None,
        router: RouterLink | None = None,
        upload: RateLimit | None = None,
        bucket: Bucket | None = None,
        probe: MachineProbe | None = None,
    ) -> None:
        """Create a node from its dependencies, without starting it.

        `upload` is the rate limit that the transports obey, which the owner can change at runtime. If `bucket` is
        given, the block store is kept in that bucket. `places` opens backup targets. Without `probe`, the node
        never pauses automatically.

        Commands connect through the `control` transport, or else through one of `transports`. The transport for local
        sockets must not be in `transports`, because those dial addresses that other nodes supply.
        """
        self.config = config
        self._workers = workers = WatchedWorkers(workers)
        self._control_transport = control
        self.open_storage = partial(
            Storage.open, config, disk=disk, clock=clock, entropy=entropy, workers=workers, bucket=bucket
        )
        """Opens the node's block store and databases, for a caller that needs them without running the node."""
        self._transports = transports
        self._clock = clock
        self._entropy = entropy
        self._discovery = discovery
        self._router = router
        self._upload = upload
        self._places = places
        self._probe = probe
        self._pause: Pause | None = None
        self._peers: PeerStack | None = None
        self._commands: CommandServer | None = None
        self.answer: Handler | None = None
        """The handler for the control requests of clients in this process; None until the node has started."""
        self._observer: NodeObserver | None = None
        self._maintenance: Maintenance | None = None
        self._control: CommandHandlers | None = None
        self._boot = entropy.take(16)
        self.shutdown = Shutdown()
        """The owner's request to stop or restart the node. The caller of `run` waits for it."""

    async def run(self, ready: Callable[[Ready], None] = lambda ready: None) -> None:
        """Run the node until cancelled, and call `ready` once all sockets are listening.

        Raises `HomeError` if a newer capsa wrote the data directory, and `RefusedError` if an address is in use.
        """
        config, clock, entropy, workers = self.config, self._clock, self._entropy, self._workers
        try:
            async with self.open_storage() as storage:
                await self._run(NodeContext(config, storage, workers, clock, entropy), ready)
        except BaseExceptionGroup as errors:
            raise leading(errors) from None
        finally:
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
        self._peers = peers
        replication = ReplicationStack(context, peers, self._probe)
        self._pause = replication.pause
        await replication.open()
        maintenance = Maintenance(context, peers, replication)
        targets = TargetKeeper(context, peers, replication, maintenance, self._places)
        await targets.open()

        def stores_remotely() -> bool:
            records = targets.registry.records.values()
            has_remote = any(one.address.kind.uses_network for one in records)
            return has_remote or context.storage.bucket is not None or bool(peers.members.others())

        replication.pause.stores_remotely = stores_remotely
        disk_watch = DiskWatch(context, self._workers)
        control = CommandHandlers(
            context, peers, replication, maintenance, targets, self.shutdown, self._upload, disk_watch
        )
        self._observer = NodeObserver(context, peers, replication, maintenance, targets)
        handlers = PeerHandlers(context, peers, replication, maintenance, disk_watch)
        peers.pool.set_messages(handlers.requests)
        shortcuts = Shortcuts(control.handle)
        self.answer = shortcuts.answer
        self._maintenance, self._control = maintenance, control
        commands = self._commands = CommandServer(
            shortcuts.handle, (PairSession, *control.requests), on_close=control.closed
        )

        async with TaskGroup() as group:
            group.create_task(context.storage.guests.run())
            group.create_task(disk_watch.run())
            group.create_task(peers.serve(handlers.handle, replication.on_connected))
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
            # Wait until the node has announced its addresses, so that an invite that is made next contains them.
            if peers.members.admitted:
                await wait_at_most(config.timing.ask, peers.listeners.announced)
            ready(Ready(config.node, peers.listeners.addresses()))

    async def look(self) -> Observation | None:
        """Return the node's current state for the event log, or None if the node has not started yet."""
        return None if self._observer is None else await self._observer.look()

    def is_paused(self) -> bool:
        """Whether the node has paused by itself, on a metered connection or a low battery."""
        return self._pause is not None and self._pause.reason is not None

    def are_backups_paused(self) -> bool:
        """Whether the automatic pause holds back scheduled backups."""
        return self._pause is not None and self._pause.holds_backups

    async def maintain(self) -> None:
        """Run any maintenance that is due, before a temporary node that was started for a command exits.

        Maintenance is skipped if the commands only read, so that they are not delayed.
        """
        if self._maintenance is not None and self._control is not None and self._control.was_asked_to_change:
            await self._maintenance.run_due()

    async def say_goodbye(self) -> None:
        """Tell the connected nodes that this node stops now, so that none of them waits for it afterwards."""
        if self._peers is not None:
            await self._peers.gossiper.prober.say_goodbye()

    async def wait_unused(self) -> None:
        """Wait until no program asks anything of this node."""
        if self._commands is not None:
            await self._commands.wait_unused()

    def _between_nodes(self) -> Mapping[str, Transport]:
        """Return the transports to other nodes, for a subclass to wrap."""
        return self._transports

    def _make_session(self, channel: Callable[[ChannelOwner], Channel], codec: Codec, handler: Handler) -> Session:
        """Create a session with another node. The simulation overrides this to observe or falsify messages."""
        return Session(channel, codec, handler)
