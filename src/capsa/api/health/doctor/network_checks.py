"""The doctor's checks that need a node: which peers are online, which addresses work, and missing copies."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.api.health.assessment import assess
from capsa.api.health.doctor.home_checks import newest_file
from capsa.api.health.doctor.lifecycle import list_lifecycle_rules
from capsa.api.home.builds import this_build
from capsa.api.home.connection import CommandContext, connect_home
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_status import ask_peers, ask_status
from capsa.api.home.router import ask_router
from capsa.api.home.running_node import link_to_node
from capsa.api.members.standalone import is_standalone
from capsa.api.targets.listing import ask_targets
from capsa.client.link import ControlClient
from capsa.client.members import read_roster
from capsa.core.control import commands as c
from capsa.core.control import status as q
from capsa.core.health.diagnosis import machine
from capsa.core.health.diagnosis import network as judge
from capsa.core.health.diagnosis.findings import Finding
from capsa.core.health.diagnosis.home import Process
from capsa.core.health.diagnosis.routes import check_routes
from capsa.core.health.files import is_expected_back
from capsa.core.health.status import HealthStatus
from capsa.core.health.targets import protecting
from capsa.core.ids import format_id
from capsa.core.members.named_nodes import NamedNode
from capsa.core.text.times import show_return_day
from capsa.errors import CapsaError, HomeError, HomeInUseError
from capsa.runtime import TaskGroup
from capsa.suppression import log_suppressed

ANSWER_SECONDS: Final = 3.0
"""How long to wait for the local node to answer."""
NETWORK_SECONDS: Final = 12.0
"""The time limit for all network checks together."""
SETTLE_SECONDS: Final = 3.0
"""How long a temporary node that the doctor starts may take to connect to its peers."""
_PEERS_PROBED_MAX: Final = 8


class Examination(Struct, frozen=True):
    """The results of the checks of `doctor`."""

    findings: list[Finding]
    health_status: HealthStatus | None = None
    """The health status; None if no node could determine it."""
    is_standalone: bool = False
    """Whether this computer is known to be used without a network."""


async def inspect_process(home: DataDirectory) -> Process:
    """Find out whether a process has locked the data directory, and whether it answers as a node."""
    with closing(link_to_node(home)) as link:
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                facts = await link.ask(c.Greet())
        except (CapsaError, TimeoutError) as error:
            holder = _describe_lock_holder(home)
            # Without a process in the data directory, no answer is the expected result.
            if holder is not None:
                log_suppressed(error, reason="The result says that no node answers.")
            return Process(held=holder is not None, answers=False, holder=holder or "")
    return Process(held=True, answers=True, serving=facts.serving)


def _describe_lock_holder(home: DataDirectory) -> str | None:
    """Describe the process that has locked the data directory; None if it is not locked."""
    try:
        with home.locked():
            return None
    except HomeInUseError as held:
        return held.message
    except HomeError:
        # This user may not use the data directory, which the check of permissions reports.
        return None


async def check_network(root: Path, disk: machine.DiskFacts) -> Examination:
    """Run the checks that need a node, and return their findings with the health status. Errors are raised."""
    async with asyncio.timeout(NETWORK_SECONDS) as patience, connect_home(root, settle=SETTLE_SECONDS) as connection:
        link = connection.link
        status = await ask_status(link)
        lines = await ask_peers(link)
        facts = await link.ask(q.Examine())
        others = [line for line in lines if line.node != connection.home.node]
        findings = [machine.check_clock(time.time(), newest_file=newest_file(root), ahead=facts.clocks_ahead)]
        # The probes run concurrently, because each may have to wait for addresses that do not answer.
        async with TaskGroup() as group:
            routes = group.create_task(_routes(link))
            answers = group.create_task(_probe_offline_peers(link, others))
            own = group.create_task(_own_addresses(connection, facts, status.reachable))
        findings += machine.check_versioning(versioned=facts.versioned)
        if connection.facts.serving:
            findings.append(machine.check_node_version(node=connection.facts.version, command=str(this_build())))
            bound = None if status.bucket else disk
            findings.append(machine.check_capacity(capacity=facts.capacity, used=facts.used, disk=bound))
            # A node that is not admitted yet rejects even its own probe, so the result would be misleading.
            if status.admitted:
                findings.append(own.result())
            if (router := await ask_router(connection)).map_port:
                findings.append(judge.check_router(router.state, router.addresses, router.sentence, router.advice))
        # If the members reject this node, the health status already explains why no peer answers.
        if not status.shut_out:
            known, targets = (
                [_peer(line, status.outdated) for line in others],
                [one.name for one in protecting(await ask_targets(connection))],
            )
            findings += judge.check_peers(known, copies=facts.copies, owners=facts.owners, targets=targets)
            findings += judge.check_answers(answers.result())
            findings += check_routes(routes.result())
        findings += await _successions(connection)
        # The time limit is lifted, because counting the files of a large catalog can take long.
        patience.reschedule(None)
        findings += await list_lifecycle_rules(connection)
        health_status = (await assess(connection, None)).health_status
        return Examination([*findings, *health_status.findings], health_status, await is_standalone(connection))


async def _successions(connection: CommandContext) -> list[Finding]:
    """Return the doctor's findings about who takes over from the network's leader, and from lost computers.

    If this owner is the leader, a member should be named to take over. Each lost computer that this computer was
    declared to replace should still have it as its replacement.
    """
    roster = await read_roster(connection.link, connection.home.network)
    follower = roster.succession.follower is not None
    leads, name = roster.leader == connection.home.owner, roster.device_name
    lost = sorted(roster.failed_replacements(connection.home.node))
    return [
        *judge.check_follower(leads=leads, members=len(roster.members), follower=follower),
        *(judge.check_replacement(name(old), name(roster.successor_of(old))) for old in lost),
    ]


async def _own_addresses(connection: CommandContext, facts: q.Examined, reachable: str) -> Finding:
    probes = [("this node", address, connection.home.node) for address in facts.advertised]
    answers = await _probe(connection.link, probes)
    return judge.check_own_addresses(answers, listening=bool(facts.listening), reachable=reachable)


async def _probe_offline_peers(link: ControlClient, others: Sequence[q.PeerLine]) -> list[judge.Answer]:
    """Probe the addresses of offline peers, to see whether another program answers there."""
    silent = [line for line in others if line.state != "alive" and line.addresses][:_PEERS_PROBED_MAX]
    return await _probe(link, [(_display_name(line), line.addresses[0], line.node) for line in silent])


async def _routes(link: ControlClient) -> Sequence[q.ProbedNode]:
    """Return which addresses of the other nodes are reachable."""
    return (await link.ask(q.ProbeAddresses())).nodes


async def _probe(link: ControlClient, probes: Sequence[tuple[str, str, bytes]]) -> list[judge.Answer]:
    async def probe(whose: str, address: str, node: bytes) -> judge.Answer:
        reply = await link.ask(q.Probe(address, node))
        return judge.Answer(whose, address, reply.outcome)

    async with TaskGroup() as group:
        tasks = [group.create_task(probe(*each)) for each in probes]
    return [task.result() for task in tasks]


def _peer(line: q.PeerLine, outdated: Sequence[NamedNode]) -> judge.Peer:
    away = show_return_day(line.away_until) if line.away_until else ""
    return judge.Peer(
        _display_name(line),
        line.state,
        heard=line.seen_seconds_ago >= 0,
        away=away,
        resting=is_expected_back(line),
        is_outdated=any(one.node == line.node for one in outdated),
    )


def _display_name(line: q.PeerLine) -> str:
    return line.name or format_id(line.node)[:12]
