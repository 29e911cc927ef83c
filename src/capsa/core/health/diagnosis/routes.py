"""Judge by which addresses this node reaches the others, and say why other addresses do not work."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from capsa.core.control.status import ProbedNode
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.ids import format_id
from capsa.core.peers.relays import is_relayed
from capsa.core.text.quantities import count_of

SHOWN_MAX: Final = 10
"""The maximum number of nodes whose address problems are reported individually. The rest are summarized."""
_CHECK_NAME: Final = "roads"


def check_routes(members: Sequence[ProbedNode]) -> list[Finding]:
    """Return the doctor's findings on the peers that have unreachable addresses, and one finding for all other
    peers.
    """
    troubled = [member for member in members if _has_trouble(member)]
    well = [member for member in members if not _has_trouble(member)]
    findings = [
        Finding(_CHECK_NAME, Level.NOTE, _describe(member), details={"nodes": _listed([member])})
        for member in troubled[:SHOWN_MAX]
    ]
    if more := troubled[SHOWN_MAX:]:
        message = f"{count_of(len(more), 'more node has', 'more nodes have')} addresses that do not work from here."
        findings.append(Finding(_CHECK_NAME, Level.NOTE, message, details={"nodes": _listed(more)}))
    if well:
        used = Counter(member.remote.partition(":")[0] for member in well)
        message = (
            f"All addresses of {count_of(len(well), 'other node')} work. Connected by "
            f"{', '.join(f'{scheme} ({count})' for scheme, count in sorted(used.items()))}."
        )
        findings.append(Finding(_CHECK_NAME, Level.OK, message, details={"nodes": _listed(well)}))
    return findings


def _has_trouble(member: ProbedNode) -> bool:
    return not member.remote or is_relayed(member.remote) or any(probe.problem for probe in member.addresses)


def _describe(member: ProbedNode) -> str:
    name = member.name or format_id(member.node)[:12]
    working = [probe.address for probe in member.addresses if not probe.problem]
    if working:
        state = f"{name} answers at {', '.join(working)}"
    elif is_relayed(member.remote):
        state = f"{name} is connected through another member"
    elif member.remote:
        state = f"{name} is connected, but this node could not connect to it"
    else:
        state = f"{name} cannot be reached"
    if not member.addresses:
        return f"{state}: it advertises no address."
    problems = [probe.problem for probe in member.addresses if probe.problem]
    return f"{state}. {' '.join(problems)}" if problems else f"{state}."


def _listed(members: Sequence[ProbedNode]) -> list[dict[str, object]]:
    """Convert the results of trying each node's addresses to dictionaries for the JSON output."""
    return [
        {
            "node": format_id(member.node),
            "name": member.name,
            "connected": member.remote or None,
            "roads": [
                {"address": probe.address, "works": not probe.problem, "problem": probe.problem or None}
                for probe in member.addresses
            ],
        }
        for member in members
    ]
