"""`capsa cluster`: run several nodes of one owner on this computer, for trying and testing.

Node N logs to `DIR/N.log`. `cluster status STORED_PATH` makes each running node prove how many of the file's blocks it
holds.

The nodes listen on free ports of 127.0.0.1, so several clusters can run beside your own node. They survive the
terminal, but after a reboot you must run `start` again. Their keys have no passphrase, and they do not get your
`CAPSA_` and `AWS_` variables. You can change a node's [settings](settings.md#capsatoml), except for `peers`, which each
start replaces.

The exit status is 10 if `DIR` has no cluster, or if a node that is to start is unresponsive or missing. `stop` and
`remove` never kill an unresponsive node: they name its process, and exit with 10, too. The status is 7 if `--nodes`
differs from the existing cluster, if one of your files has the name of a node or its log, or if `DIR` is inside a data
directory.

JSON:

- `start`: `created, nodes[]`.
- `stop`: `stopped[]`: the nodes that were running.
- `status`: `nodes[]`; with a path also `key, blocks`, and `holders`, which maps each node's name to a number, or to
  null if the node is not running.
- `remove`: `removed, dir_kept`.

Every document also has `dir`.

Each of the `nodes` has the fields `name, home, state, node, pid, listen[], peers, size`. The `state` is `running`,
`stopped`, `unresponsive` (no answer within ten seconds) or `missing` (the data directory was deleted, damaged or
replaced).
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import Final

from capsa.api.cluster.control import Cluster
from capsa.api.cluster.layout import NODES_DEFAULT, NODES_MAX, default_folder, read_manifest
from capsa.api.cluster.status import ClusterNode, locate_blocks
from capsa.api.runtime import ThreadWorkers
from capsa.core.text.quantities import count_of, join, parse_count, show_size
from capsa.errors import HomeError, RefusedError, UsageError
from capsa.frontends.cli.homes import command_line
from capsa.frontends.cli.keys.prompts import confirm
from capsa.frontends.cli.options import expanded
from capsa.frontends.cli.output import Screen, safe_line
from capsa.frontends.cli.start import report_unresponsive_node
from capsa.platform.status import path_exists

EXPLANATION: Final = (
    "A local cluster is for trying capsa, and for developing programs that use it. Its nodes are background processes "
    "that listen on loopback. They are computers of one owner, so a file that is stored on one node can be fetched by "
    "its path on every other node. Files get three remote copies, or as many as there are other nodes. All copies "
    "are on one disk, so a local cluster is no backup.\n\n"
    "'cluster start' creates the cluster if necessary, and returns when all nodes are connected. Node N has the data "
    "directory DIR/N: give that to other commands with --home. Your own data directory is not used.\n\n"
    "'cluster stop' keeps the stored files. 'cluster remove' deletes the nodes' data directories and logs, and leaves "
    "other files in DIR alone."
)
EXAMPLES: Final = (
    ("capsa cluster start", "start four nodes, and print the commands to try next"),
    ("capsa cluster start --nodes 6 --dir ~/lab", "start six nodes, with their data directories in ~/lab"),
    ("capsa cluster stop 1", "stop node 1; 'capsa cluster start 1' starts it again"),
    ("capsa cluster status films/one", "show the nodes, and how many blocks of this file each holds"),
    ("capsa cluster remove", "stop all nodes, and delete their data"),
)


def add_options(parser: ArgumentParser) -> None:
    actions = ("start", "stop", "status", "remove")
    parser.add_argument("action", choices=actions, metavar="ACTION", help=f"one of: {', '.join(actions)}")
    parser.add_argument(
        "subjects",
        nargs="*",
        default=[],
        metavar="NODE",
        help="nodes to start or stop (default: all); for status, a stored path",
    )
    parser.add_argument(
        "--nodes", metavar="N", help=f"number of nodes of a new cluster, up to {NODES_MAX} (default: {NODES_DEFAULT})"
    )
    parser.add_argument(
        "--dir", metavar="DIR", help="folder of the cluster (default: capsa-cluster, beside the default data directory)"
    )
    parser.add_argument("--yes", action="store_true", help="remove the cluster without asking")


async def main(options: Namespace, screen: Screen) -> None:
    """Start, stop, show or remove the cluster."""
    _check_options(options)
    cluster = Cluster(_folder(options), report_unresponsive_node)
    actions = {"start": _start, "stop": _stop, "status": _status, "remove": _remove}
    await actions[options.action](cluster, options, screen)


def _check_options(options: Namespace) -> None:
    if options.home is not None:
        raise UsageError("'capsa cluster' does not take --home.", "Select the cluster's folder with --dir.")
    if options.nodes is not None and (options.action != "start" or options.subjects):
        raise UsageError("--nodes applies only when a whole cluster is started.", "Leave it out.")
    if options.yes and options.action != "remove":
        raise UsageError("Only 'capsa cluster remove' takes --yes.", "Leave it out.")
    if options.action == "remove" and options.subjects:
        raise UsageError("Only a whole cluster can be removed.", "'capsa cluster stop NODE' stops one node.")
    if options.action == "status" and len(options.subjects) > 1:
        raise UsageError("'capsa cluster status' takes only one stored path.", "Run it once for each file.")


def _folder(options: Namespace) -> Path:
    # This probably comes from an unset shell variable, so the default cluster must not be used.
    if options.dir == "":
        raise UsageError("--dir is empty.", "Name a folder, or leave out --dir.")
    return default_folder() if options.dir is None else Path(expanded(options.dir)).absolute()


def _cluster_command(options: Namespace, *words: str) -> str:
    """Return a `capsa cluster` command line for the user to paste, with the current `--dir` if one was given."""
    return command_line("cluster", *words, *(() if options.dir is None else ("--dir", str(_folder(options)))))


async def _start(cluster: Cluster, options: Namespace, screen: Screen) -> None:
    created = False
    if not options.subjects:
        created = await cluster.create(None if options.nodes is None else parse_count(options.nodes))
    elif (manifest := read_manifest(cluster.folder)) is None or not manifest.complete:
        raise HomeError(
            f"There is no cluster in {cluster.folder}.",
            "To create one with N nodes, use 'capsa cluster start --nodes N'.",
        )
    await cluster.start(options.subjects)
    nodes = await cluster.nodes()
    screen.document({"dir": str(cluster.folder), "created": created, "nodes": nodes})
    screen.say(_summary(cluster, nodes))
    # The suggested commands do not suit a cluster from `capsa demo`, whose named nodes have different owners.
    if not options.subjects and nodes[0].name == "1":
        screen.say(_next_steps(options, nodes))


def _next_steps(options: Namespace, nodes: Sequence[ClusterNode]) -> str:
    first, last = nodes[0], nodes[-1]
    commands = [
        "echo Salve | " + command_line("--home", first.home, "put", "-", "--as", "greeting"),
        _cluster_command(options, "status", "greeting"),
        *([_cluster_command(options, "stop", first.name)] if first is not last else []),
        command_line("--home", last.home, "get", "greeting", "-o", "-"),
    ]
    to_try = "\n  ".join(commands)
    return f"\nTry this next:\n  {to_try}\n\nTo delete the cluster:\n  {_cluster_command(options, 'remove')}"


async def _stop(cluster: Cluster, options: Namespace, screen: Screen) -> None:
    stopped = await cluster.stop(options.subjects)
    screen.document({"dir": str(cluster.folder), "stopped": stopped})
    names = stopped or cluster.select(options.subjects)
    subject = f"Node {names[0]} is" if len(names) == 1 else f"Nodes {join(names)} are"
    again = _cluster_command(options, "start", *options.subjects)
    screen.say(f"{subject} {'now' if stopped else 'already'} stopped. To start again:\n  {again}")


async def _status(cluster: Cluster, options: Namespace, screen: Screen) -> None:
    nodes = await cluster.nodes()
    document: dict[str, object] = {"dir": str(cluster.folder), "nodes": nodes}
    rows = [["node", "state", "address", "process", "peers", "stored"], *map(_row, nodes)]
    if options.subjects:
        found = await locate_blocks(nodes, options.subjects[0])
        proven = {holder.node: holder.blocks or 0 for holder in found.holders}
        held = {node.name: proven.get(node.node or "", 0) if node.state == "running" else None for node in nodes}
        document |= {"key": found.key, "blocks": found.blocks, "holders": held}
        column = ["unknown" if count is None else f"{count:,} of {found.blocks:,}" for count in held.values()]
        for row, cell in zip(rows, [f"blocks of {safe_line(found.key)}", *column], strict=True):
            row.append(cell)
    screen.document(document)
    screen.result(_summary(cluster, nodes))
    widths = [max(map(len, cells)) for cells in zip(*rows, strict=True)]
    for row in rows:
        screen.result("  ".join(map(str.ljust, row, widths, strict=True)).rstrip())


def _row(node: ClusterNode) -> list[str]:
    facts = (", ".join(node.listen) or None, node.pid, node.peers, None if node.size is None else show_size(node.size))
    return [node.name, node.state, *("-" if fact is None else str(fact) for fact in facts)]


def _summary(cluster: Cluster, nodes: Sequence[ClusterNode]) -> str:
    running = sum(node.state == "running" for node in nodes)
    return safe_line(f"The cluster in {cluster.folder} has {running} of {count_of(len(nodes), 'node')} running.")


async def _remove(cluster: Cluster, options: Namespace, screen: Screen) -> None:
    nodes = count_of(len(cluster.select()), "node")
    if not options.yes:
        with closing(ThreadWorkers()) as workers:
            await confirm(
                f"Delete the cluster in {cluster.folder}, with its {nodes} and all stored files?",
                workers,
                unasked=RefusedError(
                    "There is no terminal to ask for confirmation, so nothing was done.", "Give --yes."
                ),
                declined=RefusedError("The cluster was not removed.", "Answer y to remove it, or give --yes."),
            )
    await cluster.remove()
    folder_kept = path_exists(cluster.folder)
    screen.document({"dir": str(cluster.folder), "removed": True, "dir_kept": folder_kept})
    screen.say("The cluster was removed.")
    if folder_kept:
        screen.say(safe_line(f"The folder {cluster.folder} stays, because it existed before or has other files in it."))
