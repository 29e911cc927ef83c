"""Create, start, stop and remove a local cluster."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import Final

from msgspec.structs import asdict, replace

from capsa.advice import at_terminal
from capsa.api.cluster import layout
from capsa.api.cluster.layout import Manifest
from capsa.api.cluster.processes import READY_SECONDS, NodeProcess
from capsa.api.cluster.status import ClusterNode, inspect_node, wait_until_connected
from capsa.api.home.create import found_with_computers
from capsa.api.home.running_node import OnSilent, attempts, stop_node
from capsa.api.home.settings import HomeSettings, read_settings, write_settings
from capsa.errors import HomeError, HomeInUseError, RefusedError, UsageError, from_os_error
from capsa.net.transports.urls import expand_wildcards
from capsa.platform.locks import folder_locked
from capsa.platform.status import path_exists
from capsa.runtime import start_task
from capsa.stores.ownership import make_folder

_DEFAULT_SETTINGS: Final = HomeSettings(
    # With port 0, the system picks free ports, so nothing clashes with the user's own node or with another cluster.
    listen=("tcp://127.0.0.1:0",),
    http="127.0.0.1:0",
    notify=False,
    pause_on_metered=False,
    pause_on_battery=0,
)
_REMOTE_COPIES: Final = 3
_LOCK_SECONDS: Final = 120.0
_USERS_VARIABLES: Final = ("AWS_", "CREDENTIALS_DIRECTORY", "DBUS_SESSION_BUS_ADDRESS", "NOTIFY_SOCKET")
"""Prefixes of environment variables to clear, so that nodes cannot reach the user's secrets or service manager."""


class Cluster:
    """Controls the local cluster in a folder. Its nodes keep running after this process exits.

    An empty `names` argument selects all nodes. A lock serializes changes between processes.
    """

    def __init__(self, folder: Path, on_silent: OnSilent = lambda _: None) -> None:
        """Use this absolute folder; `on_silent` is called when a node or another command causes a wait."""
        self.folder = folder
        self._on_silent = on_silent
        self._processes: dict[str, NodeProcess] = {}

    def manifest(self) -> Manifest:
        """Read the cluster's manifest; `HomeError` if there is no cluster."""
        if (manifest := layout.read_manifest(self.folder)) is None:
            raise HomeError(
                f"There is no cluster in {self.folder}.",
                at_terminal("Create one with `capsa cluster start`, or select another with --dir."),
            )
        return manifest

    def select(self, names: Sequence[str] = ()) -> list[str]:
        """Return these names in the cluster's order; `UsageError` for an unknown one."""
        known = self.manifest().nodes
        for name in names:
            if name not in known:
                raise UsageError(f"The cluster has no node {name!r}.", f"Its nodes are {', '.join(known)}.")
        return [name for name in known if name in names or not names]

    async def nodes(self) -> list[ClusterNode]:
        """Return the state of every node."""
        return await asyncio.gather(*(start_task(inspect_node(self.folder / name)) for name in self.select()))

    async def create(self, nodes: int | None = None) -> bool:
        """Create a cluster of one owner unless there is one, and return whether it is new. No node is started.

        Raises `RefusedError` if the existing cluster has another number of nodes, or if other files are in the way.
        """
        names = layout.numbered(layout.NODES_DEFAULT if nodes is None else nodes)
        try:
            layout.check_place(self.folder)
            owns_folder = not path_exists(self.folder)
            make_folder(self.folder)
            async with self._locked():
                if (found := layout.read_manifest(self.folder)) is not None:
                    if found.complete:
                        self._check_size(found, nodes)
                        return False
                    await self._delete(found)
                    owns_folder = found.owns_folder
                self._lay_out(names, owns_folder=owns_folder)
                return True
        except OSError as error:
            raise from_os_error(error, f"A cluster cannot be created in {self.folder}") from None

    def _check_size(self, manifest: Manifest, nodes: int | None) -> None:
        if nodes not in (None, len(manifest.nodes)):
            raise RefusedError(
                f"The cluster in {self.folder} was created with --nodes {len(manifest.nodes)}, and cannot be resized.",
                at_terminal("Remove it first, or choose another folder with --dir."),
            )

    def _lay_out(self, names: Sequence[str], *, owns_folder: bool) -> None:
        manifest = layout.reserve(self.folder, names, owns_folder=owns_folder)
        homes = {f"node{name}": self.folder / name for name in names}
        found_with_computers(homes, name="cluster", copies=min(_REMOTE_COPIES, len(names) - 1))
        layout.write_manifest(self.folder, replace(manifest, complete=True))

    async def start(self, names: Sequence[str] = ()) -> None:
        """Start the nodes that are stopped, and wait until all running nodes are connected and have caught up.

        If this fails or is cancelled, the nodes that it started are ended again.
        """
        names = self.select(names)
        async with self._locked():
            nodes = await self.nodes()
            for node in nodes:
                if node.name in names:
                    _check_can_run(node)
            stopped = [node.name for node in nodes if node.name in names and node.state == "stopped"]
            try:
                await self._launch_all(stopped, [address for node in nodes for address in node.listen])
                nodes = await self.nodes()
                await wait_until_connected([node for node in nodes if node.state == "running" or node.name in names])
            except BaseException:
                for name in stopped:
                    self.kill(name)
                raise

    async def _launch_all(self, names: Sequence[str], addresses: Sequence[str]) -> None:
        """Start nodes, each with the address of one running node. If none is running, start the first node alone."""
        if names and not addresses:
            first = self._launch(names[0], ())
            await _wait_ready(first)
            names, addresses = names[1:], first.listen
        for process in [self._launch(name, addresses[:1]) for name in names]:
            await _wait_ready(process)

    def _launch(self, name: str, peers: Sequence[str]) -> NodeProcess:
        # Collect the exit status of the node's previous process, if there was one.
        self.kill(name)
        _configure(self.folder / name, peers)
        environment = {variable: "" for variable in os.environ if variable.startswith(_USERS_VARIABLES)}
        try:
            self._processes[name] = NodeProcess(self.folder / name, environment=environment)
        except OSError as error:
            raise from_os_error(error, f"Node {name} cannot be started") from None
        return self._processes[name]

    async def stop(self, names: Sequence[str] = ()) -> list[str]:
        """Shut nodes down cleanly, and return the names of the nodes that were running.

        If a node does not stop, raises `HomeInUseError` once the others have stopped.
        """
        names = self.select(names)
        async with self._locked():
            return await self._stop(names)

    async def _stop(self, names: Sequence[str]) -> list[str]:
        results = await asyncio.gather(*(start_task(self._stop_one(name)) for name in names), return_exceptions=True)
        for result in results:
            if isinstance(result, BaseException):
                raise result
        return [name for name, was_running in zip(names, results, strict=True) if was_running]

    async def _stop_one(self, name: str) -> bool:
        home = self.folder / name
        was_running = layout.open_home(home) is not None and await stop_node(home, self._on_silent)
        self.kill(name)
        return was_running

    def kill(self, name: str) -> None:
        """End a node at once, as in a crash, if this object has started it."""
        if (process := self._processes.pop(name, None)) is not None:
            process.kill()

    def kill_all(self) -> None:
        """End all nodes at once that this object has started."""
        for name in list(self._processes):
            self.kill(name)

    async def remove(self) -> None:
        """Stop all nodes, and delete what was created for them. Other files in the folder stay."""
        self.manifest()
        async with self._locked():
            manifest = self.manifest()
            await self._delete(manifest)
        if manifest.owns_folder:
            layout.delete_if_empty(self.folder)

    async def _delete(self, manifest: Manifest) -> None:
        await self._stop(manifest.nodes)
        layout.delete_nodes(self.folder, manifest)

    @asynccontextmanager
    async def _locked(self) -> AsyncIterator[None]:
        busy, reported = f"Another command is changing the cluster in {self.folder}.", False
        with ExitStack() as held:
            async for _ in attempts(_LOCK_SECONDS):
                try:
                    held.enter_context(folder_locked(self.folder, wait=False))
                    break
                except BlockingIOError:
                    if not reported:
                        self._on_silent(HomeInUseError(busy, "Only one can do that at a time."))
                        reported = True
            else:
                raise HomeInUseError(busy, "Try again when it has finished.")
            yield


def _configure(home: Path, peers: Sequence[str]) -> None:
    """Write the addresses to connect to, and the cluster's default for each setting that the user has not chosen."""
    chosen = {name: value for name, value in asdict(read_settings(home)).items() if value is not None}
    # Peers may have wildcard addresses, if the user has configured a node to listen on all interfaces.
    chosen["peers"] = expand_wildcards(peers, lambda: ["127.0.0.1"], len(peers))
    write_settings(home, replace(_DEFAULT_SETTINGS, **chosen))


def _check_can_run(node: ClusterNode) -> None:
    if node.state == "missing":
        raise HomeError(
            f"The data directory of node {node.name}, {node.home}, was deleted, damaged or replaced.",
            "Name the other nodes to start them, or remove the cluster and start a new one.",
        )
    if node.state == "unresponsive":
        raise HomeInUseError(
            f"Node {node.name}, process {node.pid}, does not answer.", "Resume or kill that process, then try again."
        )


async def _wait_ready(process: NodeProcess) -> None:
    """Wait until a node is ready, by polling so that the wait can be cancelled."""
    async for _ in attempts(READY_SECONDS):
        if process.has_output():
            process.wait_ready()
            return
    raise process.timeout_error(READY_SECONDS)
