"""`capsa.local_cluster`: a cluster that lasts as long as a `with` statement."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE

from capsa.api.blocking.client import Client
from capsa.api.cluster.control import Cluster
from capsa.api.cluster.layout import NODES_DEFAULT, numbered
from capsa.api.cluster.processes import child_environment
from capsa.api.home.create import run_in_thread
from capsa.errors import CapsaError, RefusedError, UsageError
from capsa.platform.processes import start_detached
from capsa.platform.programs import python_command
from capsa.suppression import suppress_and_log


class LocalCluster:
    """Running nodes of one owner, numbered from 1 as in `capsa cluster`. Use `local_cluster` to get one.

    The methods raise `UsageError` for a number that no node has. Threads may share the clients, but not this object.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._names = cluster.select()
        self._clients = {name: Client(cluster.folder / name) for name in self._names}
        self._closed = False

    @property
    def folder(self) -> Path:
        """Return the temporary folder with the nodes' data directories and logs."""
        return self._cluster.folder

    @property
    def clients(self) -> list[Client]:
        """Return the clients of the running nodes, in the order of their numbers."""
        return [self._clients[name] for name in self._names if name in self._clients]

    def client(self, node: int) -> Client:
        """Return the client of a node; `RefusedError` while the node is stopped."""
        if (client := self._clients.get(self._name(node))) is None:
            raise RefusedError(f"Node {node} is stopped.", f"Call start({node}) first.")
        return client

    def home(self, node: int) -> Path:
        """Return the data directory of a node, for `AsyncClient`, fsspec or `capsa --home`."""
        return self.folder / self._name(node)

    def start(self, node: int) -> None:
        """Start a stopped node, and wait until it is connected and has caught up. It gets a new client."""
        name = self._name(node)
        run_in_thread(self._cluster.start([name]))
        self._clients.setdefault(name, Client(self.folder / name))

    def stop(self, node: int) -> None:
        """Shut a node down cleanly, and close its client. Does nothing if the node is stopped already."""
        name = self._name(node)
        self._close_client(name)
        run_in_thread(self._cluster.stop([name]))

    def kill(self, node: int) -> None:
        """End a node at once, as in a crash, and close its client; a repeat does nothing."""
        name = self._name(node)
        self._close_client(name)
        self._cluster.kill(name)
        # `kill` reaches only this object's own processes, so also stop a node that another program has started.
        self.stop(node)

    def close(self) -> None:
        """Close all clients. The end of the `with` statement does this."""
        self._closed = True
        for name in self._names:
            self._close_client(name)

    def _close_client(self, name: str) -> None:
        """Close a client before its node ends. Otherwise it would wait for the node, or act as the node itself."""
        if (client := self._clients.pop(name, None)) is not None:
            client.close()

    def _name(self, node: int) -> str:
        if self._closed:
            raise UsageError("This cluster is closed.", "Use it inside its 'with' statement.")
        return self._cluster.select([str(node)])[0]


@contextmanager
def local_cluster(nodes: int = NODES_DEFAULT) -> Iterator[LocalCluster]:
    """Run 1 to 16 connected nodes of one owner on loopback, each in a process of its own.

    Every stored file can be read on every node. Files get three remote copies, or as many as there are other nodes. The
    nodes and their temporary folder are removed at the end of the `with` statement, and also if this process is killed.
    """
    # Validate the number of nodes before anything is created.
    numbered(nodes)
    with temporary_cluster("capsa-cluster-") as cluster:
        run_in_thread(cluster.create(nodes))
        run_in_thread(cluster.start())
        with closing(LocalCluster(cluster)) as running:
            yield running


@contextmanager
def temporary_cluster(prefix: str, *, keep: bool = False) -> Iterator[Cluster]:
    """Yield a `Cluster`, still without nodes, in a new temporary folder, and remove both afterwards.

    If `keep` is set, they are removed only after an error.
    """
    cluster = Cluster(Path(tempfile.mkdtemp(prefix=prefix)).absolute())
    words = python_command("capsa.api.cluster.reaper", str(cluster.folder))
    with start_detached(words, stdin=PIPE, stdout=DEVNULL, stderr=DEVNULL, env=child_environment()) as reaper:
        kept = False
        try:
            yield cluster
            kept = keep
        finally:
            if not kept:
                _discard(cluster)
            reaper.kill()


def _discard(cluster: Cluster) -> None:
    cluster.kill_all()
    with suppress_and_log(CapsaError, reason="The cluster may not have been created yet."):
        # Also stop the nodes that other programs have started.
        run_in_thread(cluster.stop())
    with suppress(FileNotFoundError):
        shutil.rmtree(cluster.folder)
