"""Health checks for the node's networking: its reachability, its peers, its membership and its status report."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from capsa.advice import Advice, Hint, advise, at_terminal, join_advice
from capsa.core.catalog.gaps import Gap, incomplete
from capsa.core.control.status import MISPLACED, StatusReply
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.diagnosis.home import listed
from capsa.core.health.space import SEE_USAGE
from capsa.core.ids import format_id
from capsa.core.members.named_nodes import NamedNode
from capsa.core.members.upgrades import UPGRADE_HINT, describe_outdated
from capsa.core.quorum.faults import advise_on_missing_quorum
from capsa.core.store.free_space import is_bin_filling_disk
from capsa.core.text.quantities import count_of, show_size

_ADDRESSES = "addresses"
_PEERS = "peers"
_MEMBERS_TO_FOLLOW: Final = 3
_TOLD_SECONDS: Final = 30 * 86400

SHUT_OUT: Final = "Members refuse this computer: it was probably revoked, and nothing that it stores reaches them."
RESCUE: Final = advise(
    "Check that with `capsa members --all` on another computer. Before you delete this data directory, run "
    "`capsa get -r . -o rescued` here: some files may be only on this disk. To use this computer again, run "
    "`capsa recover` in a new data directory; if you were revoked yourself, ask for a new invite. If nobody "
    "meant to revoke you, keep this data directory, which may hold a member's only backup, and give that invite "
    "to `capsa join --again`."
)


class Peer(Struct, frozen=True):
    """Another node, as the health checks see it."""

    name: str
    state: str
    heard: bool
    """Whether the node has ever answered."""
    away: str = ""
    """The day until which the node has announced that it is away; empty if it has not."""
    resting: bool = False
    """Whether the node went offline so recently that it is expected back."""
    is_outdated: bool = False
    """Whether the node is refused because its capsa is too old, which another check reports."""


class Answer(Struct, frozen=True):
    """The result of dialling an address: `expected`, `other` (another program is there) or `silent`."""

    whose: str
    address: str
    outcome: str


def check_port(address: str, *, problem: str) -> Finding:
    """Check that the running node, or the one to be started, can listen on an address."""
    if problem:
        return Finding(
            "port",
            Level.ERROR,
            f"The node cannot listen on {address}: {problem}.",
            at_terminal("Stop the program that uses this port, or choose another port with `capsa up --listen URL`."),
        )
    return Finding("port", Level.OK, f"The node can listen on {address}.")


def check_own_addresses(answers: Sequence[Answer], *, listening: bool, reachable: str) -> Finding:
    """Check that this very node answers at the addresses that it advertises."""
    if not answers:
        told = "This node advertises no address" if listening else "This node does not listen"
        return Finding(
            _ADDRESSES,
            Level.NOTE,
            f"{told}: it connects to others itself, which works while it can reach one of them.",
        )
    if strangers := [answer.address for answer in answers if answer.outcome == "other"]:
        return Finding(
            _ADDRESSES,
            Level.ERROR,
            f"This node advertises {listed(strangers)}, but another program answers there.",
            at_terminal(
                "Set the right address with `capsa up --advertise URL`, or correct the port forwarding in the router."
            ),
        )
    if reachable == "yes":
        return Finding(_ADDRESSES, Level.OK, "Other nodes have connected to this one.")
    if any(answer.outcome == "expected" for answer in answers):
        tried = (
            "members tried to connect to it, and could not"
            if reachable == "no"
            else "no other node has connected to it so far"
        )
        return Finding(
            _ADDRESSES,
            Level.NOTE,
            f"This node answers at its own address; {tried}.",
            at_terminal(
                "If none ever does: use `capsa up --map-port on`, or forward the port in the router and set its "
                "address with `capsa up --advertise URL`."
            ),
        )
    return Finding(
        _ADDRESSES,
        Level.WARNING,
        f"This node cannot reach itself at {listed([answer.address for answer in answers])}, and no other node has "
        "connected to it.",
        advise(
            "Open the port in the firewall, or forward it in the router and set its address with "
            "`capsa up --advertise URL`. Otherwise this node works only while it can connect to a member.",
        ),
    )


def check_router(state: str, addresses: Sequence[str], sentence: str, advice: Hint) -> Finding:
    """Return the health finding on whether the router forwards the node's port.

    `state` is the result of the attempt, such as `open` or `failed`, and `sentence` describes it for the user.
    `addresses` are the node's public addresses.
    """
    if state == "open":
        return Finding("router", Level.OK, f"{sentence} The public address is {listed(addresses)}.", advice)
    if state == "elsewhere":
        advice = at_terminal(
            "If it is your own: start once with `capsa up --map-port off`, then with `capsa up --map-port on`."
        )
    return Finding("router", Level.WARNING if state == "failed" else Level.NOTE, sentence, advice)


def check_peers(peers: Sequence[Peer], *, copies: int, owners: int, targets: Sequence[str] = ()) -> list[Finding]:
    """Check that other nodes answer, and that there are enough nodes and members for the wanted remote copies.

    `targets` are the names of the targets on other disks that have the files.
    """
    if targets and not peers:
        return [Finding(_PEERS, Level.OK, f"No other node is known; your backups go to {listed(targets)}.")]
    if not peers:
        return [
            Finding(
                _PEERS,
                Level.WARNING,
                "No other node is known: all files are stored on this disk only.",
                at_terminal(
                    "Invite others with `capsa invite`, or run `capsa up --peer URL` with the address of a member."
                ),
            )
        ]
    supported = [peer for peer in peers if not peer.is_outdated]
    findings = [_check_silence(supported)] if supported else []
    if len(peers) < copies:
        findings.append(
            Finding(
                "size",
                Level.WARNING,
                f"{count_of(len(peers), 'other node')} cannot hold the {copies} copies that this network wants.",
                _advise_on_size(len(peers), owners=owners),
            )
        )
    # A network with a single owner gets no note, because it is not meant to have other members.
    elif 0 < owners - 1 < copies:
        findings.append(
            Finding(
                "size",
                Level.NOTE,
                f"The {copies} copies are on different computers, but the network has only "
                f"{count_of(owners - 1, 'other member')}: one person holds several copies.",
                advise("Copies are safest with different owners: invite more members with `capsa invite`."),
            )
        )
    return findings


def _advise_on_size(others: int, *, owners: int) -> Advice:
    """Say how to get enough computers for the copies. A network with a single owner grows by that owner's computers."""
    if owners == 1:
        return at_terminal(
            "Add more computers with `capsa join --kit FILE`, or ask for fewer copies with `capsa copies {others}`.",
            others=others,
        )
    return at_terminal(
        "Invite more members with `capsa invite`, or ask for fewer copies with `capsa copies {others}`.", others=others
    )


def _check_silence(peers: Sequence[Peer]) -> Finding:
    alive = [peer for peer in peers if peer.state == "alive"]
    never = [peer.name for peer in peers if not peer.heard]
    if not alive:
        return Finding(
            _PEERS,
            Level.NOTE if any(peer.resting for peer in peers) else Level.ERROR,
            f"No other node answers; {len(peers)} {'is' if len(peers) == 1 else 'are'} known.",
            at_terminal(
                "Check the network connection of this computer, or give a member's address with `capsa up --peer URL`."
            ),
        )
    announced = [f"{peer.name} until {peer.away}" for peer in peers if peer.state != "alive" and peer.away]
    if announced and len(alive) + len(announced) == len(peers):
        answer = "answers" if len(alive) == 1 else "answer"
        return Finding(_PEERS, Level.OK, f"{count_of(len(alive), 'other node')} {answer}; away: {listed(announced)}.")
    if len(alive) < len(peers):
        silent = [peer.name for peer in peers if peer.state != "alive"]
        more = f"; never seen: {listed(never)}" if never else ""
        return Finding(
            _PEERS,
            Level.NOTE,
            f"{len(alive)} of {count_of(len(peers), 'other node')} answer; no answer from: {listed(silent)}{more}.",
            "Personal computers are often switched off. If one stays offline, its copies are replaced on other nodes.",
        )
    return Finding(
        _PEERS, Level.OK, f"{count_of(len(alive), 'other node')} {'answers' if len(alive) == 1 else 'answer'}."
    )


def check_vanished(vanished: int, others: int) -> list[Finding]:
    """Report that many nodes went offline at once, which suggests that this computer has lost its connection."""
    if not vanished:
        return []
    return [
        Finding(
            "connection",
            Level.NOTE,
            f"{vanished} of {others} other nodes went offline at once, or this computer has lost its connection.",
        )
    ]


def check_answers(answers: Sequence[Answer]) -> list[Finding]:
    """Report members at whose addresses another program answers."""
    return [
        Finding(
            "member",
            Level.WARNING,
            f"Another program answers at {answer.address}, the address of {answer.whose}.",
            "No data was sent to it. Ask this member to check the address that the node advertises.",
        )
        for answer in answers
        if answer.outcome == "other"
    ]


def check_membership(
    *, admitted: bool, refusal: str, left: bool = False, shut_out: bool = False, can_go_alone: bool = False
) -> Finding:
    """Check that this computer has been admitted to its network, and has neither left nor been revoked.

    `can_go_alone` says that a computer which has left was its owner's last one, and can change networks.
    """
    if left:
        advice = advise("Its data directory can be deleted. To rejoin, run `capsa recover` with a new one.")
        if can_go_alone:
            advice = advise(
                "To go on making backups to your own disks and servers, run `capsa leave --alone`. To rejoin instead, "
                "run `capsa recover` with a new data directory."
            )
        return Finding("membership", Level.WARNING, "This computer has left the network.", advice)
    if shut_out:
        return Finding("membership", Level.ERROR, SHUT_OUT, RESCUE)
    if admitted:
        return Finding("membership", Level.OK, "This computer is a member of its network.")
    because = f" ({refusal.rstrip('.')})" if refusal else ""
    return Finding(
        "membership",
        Level.WARNING,
        f"No member has accepted this computer yet{because}.",
        advise(
            "Run `capsa up` here while a member's node runs. If the invite was used or has expired, ask for a new one.",
            web="Leave this computer on, and see First steps. If the invite was used or has expired, ask for a new "
            "one.",
        ),
    )


def check_node(status: StatusReply, *, refusal: str, now: float, can_go_alone: bool = False) -> list[Finding]:
    """Run all health checks on the node's status report, except for those about the copies of files."""
    forks = max(0, status.forks - status.joining)
    return [
        check_membership(
            admitted=status.admitted,
            refusal=refusal,
            left=status.left,
            shut_out=status.shut_out,
            can_go_alone=can_go_alone,
        ),
        check_failure(status.failure, status.bucket.remedy if status.bucket else ""),
        *_check_space(status),
        check_damage(status.damaged, is_in_bucket=status.bucket is not None),
        *check_holders([one.name or format_id(one.node)[:12] for one in status.distrusted], missed=status.missed),
        *check_stalled([one.name or format_id(one.node)[:12] for one in status.stalled]),
        *check_outdated(status.outdated),
        *check_vanished(status.vanished, status.alive + status.suspect + status.gone),
        *check_floods([one.name or format_id(one.owner)[:12] for one in status.slowed]),
        *check_keys_elsewhere(duplicate=status.duplicate, forks=forks, alarms=status.alarms),
        *check_flooding(status.flooding),
        *check_copies_of_home(joining=status.joining, joined=status.joined, now=now),
    ]


def _check_space(status: StatusReply) -> list[Finding]:
    """Report a full disk, and a bin that is about to fill the disk."""
    disk, binned = status.disk, status.binned_size
    is_bin_large = disk is not None and is_bin_filling_disk(binned, free=disk.free, disk_size=disk.size)
    free_bin = advise(
        "`capsa bin empty` frees that space now.", web="To free that space, empty the bin under Disk space."
    )
    if status.has_own_bin:
        free_bin += at_terminal("For a shorter period, lower 'bin_days' in capsa.toml, and restart the node.")
    else:
        free_bin += "Otherwise your removed files are deleted within an hour, and those of other members after a day."
    if status.full:
        full = "This computer's disk is full: nothing new is stored on it."
        if is_bin_large:
            return [Finding("space", Level.ERROR, f"{full} Its bin holds {show_size(binned)}.", free_bin + SEE_USAGE)]
        return [Finding("space", Level.ERROR, full, "Free some disk space." + SEE_USAGE)]
    if disk is not None and is_bin_large:
        message = f"This computer's bin holds {show_size(binned)}, and only {show_size(disk.free)} of its disk is free."
        return [Finding("bin", Level.WARNING, message, free_bin)]
    return []


def check_damage(damaged: int, *, is_in_bucket: bool = False) -> Finding:
    """Report damaged blocks in this node's own store."""
    if damaged and is_in_bucket:
        return Finding(
            "blocks",
            Level.ERROR,
            f"Data in this computer's bucket is damaged ({count_of(damaged, 'block')}).",
            "Check who or which rule changes its objects. Meanwhile, files are read from their other copies.",
        )
    if damaged:
        return Finding(
            "blocks",
            Level.ERROR,
            f"Data on this computer's disk is damaged ({count_of(damaged, 'block')}).",
            "Check the disk, which may be failing. Meanwhile, files are read from their other copies.",
        )
    return Finding("blocks", Level.OK, "No damaged data is known.")


def check_holders(distrusted: Sequence[str], *, missed: int) -> list[Finding]:
    """Warn of other nodes that keep losing blocks, and of blocks that another node has found missing on this node."""
    findings = []
    if distrusted:
        findings.append(
            Finding(
                "holders",
                Level.WARNING,
                f"Copies on {listed(distrusted)} do not count, because blocks keep getting lost there.",
                "Other nodes get these copies. Ask the owner to check the disk; copies there count again once none are "
                "lost.",
            )
        )
    if missed:
        findings.append(
            Finding(
                "kept",
                Level.WARNING,
                f"Another node misses {count_of(missed, 'block that was', 'blocks that were')} stored here.",
                "Check the disk: it may be losing data. The blocks are copied to this or other nodes again.",
            )
        )
    return findings


def check_stalled(stalled: Sequence[str]) -> list[Finding]:
    """Warn of the nodes that answer, but whose disks hang or crawl, given their names."""
    if not stalled:
        return []
    return [
        Finding(
            "stalled",
            Level.WARNING,
            f"The disk hangs or is very slow on {listed(stalled)}, so writes go to other nodes where possible.",
            "Check that disk and its system log. Missing copies are made as soon as the disk responds.",
        )
    ]


def check_gaps(gaps: Sequence[Gap]) -> list[Finding]:
    """Report the owner's computers whose newest catalog cannot be read."""
    if not gaps:
        return []
    told = incomplete(gaps, "Files may be hidden, and none can be removed")
    return [Finding("file list", Level.ERROR, told.message, told.advice, {"devices": list(told.devices)})]


def check_quorum(fault: str, exempt_hosts: Sequence[str], unupgraded_hosts: Sequence[str]) -> list[Finding]:
    """Report a missing quorum, the hosts that require none although others do, and those that cannot vote yet.

    `fault` says why there is no quorum, and is empty if there is one.
    """
    findings = [Finding("quorum", Level.ERROR, fault, advise_on_missing_quorum())] if fault else []
    if exempt_hosts:
        message = (
            "Reads may be stale, and two hosts can both win a conditional write, because some of your hosts require a "
            f"quorum, but not {listed(exempt_hosts)}."
        )
        change = 'Set consistency = "quorum" in' if unupgraded_hosts else 'Remove consistency = "eventual" from'
        advice = f"{change} capsa.toml there, and restart the node."
        findings.append(Finding("consistency", Level.WARNING, message, advice))
    if unupgraded_hosts:
        message = (
            f"Until capsa is upgraded on {listed(unupgraded_hosts)}, requests may behave as in release 0.6.0, where "
            "two hosts can both win a conditional write."
        )
        advice = "Upgrade capsa there and restart the node, or revoke a computer that is gone."
        findings.append(Finding("consistency", Level.WARNING, message, advice))
    return findings


def check_refused_writes(*, full: Sequence[str], silent: Sequence[str], is_paused: bool) -> Finding:
    """Report that a server refuses writes because no other node takes a copy, given the names of the nodes at fault."""
    causes = ["sending copies is paused"] if is_paused else []
    remedies: list[Hint] = ["End the pause."] if is_paused else []
    if full:
        causes.append(f"there is no space on {listed(full)}")
        remedies.append("Free space there, or add a host.")
    if silent:
        causes.append(f"no answer comes from {listed(silent)}")
        remedies.append("Start the nodes that do not answer, or check the network.")
    because = f": {', and '.join(causes)}" if causes else ""
    message = f"This host refuses writes, because no other node takes a copy{because}."
    return Finding(
        "writes", Level.ERROR, message, join_advice(*remedies or ["Check the other nodes and their capacity."])
    )


def check_floods(slowed: Sequence[str]) -> list[Finding]:
    """Warn of the members whom this node is rate-limiting, given their names."""
    if not slowed:
        return []
    return [
        Finding(
            "floods",
            Level.WARNING,
            f"This computer is rate-limiting members who send too many requests: {listed(slowed)}.",
            advise(
                "Ask them what their computers are doing. If it is deliberate, `capsa evict NAME` stops storing "
                "their data here, and their inviter or the network's leader can end their membership with "
                "`capsa revoke NAME`."
            ),
        )
    ]


def check_outdated(outdated: Sequence[NamedNode]) -> list[Finding]:
    """Report the computers that are refused because their capsa is too old."""
    return [Finding("upgrade", Level.WARNING, describe_outdated(outdated), UPGRADE_HINT)] if outdated else []


def check_failure(failure: str, remedy: str = "") -> Finding:
    """Check that the disk or the bucket did not fail under the running node, which then stops writing."""
    if failure:
        remedy = remedy or "Check the disk, then restart the node. Stored files can still be read."
        return Finding("store", Level.ERROR, failure, remedy)
    return Finding("store", Level.OK, "New files can be stored.")


def has_misplaced_files(failure: str) -> bool:
    """Whether a node's failure message says that files of its data directory were deleted or moved while it ran."""
    return MISPLACED in failure


def describe_copies(*, joining: bool, joined: int, now: float) -> str:
    """Return a message if a second copy of this data directory was in use within the last month; otherwise "".

    `joining` says that the two copies' catalogs still have to be merged. `joined` is the Unix time of the last merge.
    """
    if joining:
        return (
            "Another copy of this data directory was in use, or an old copy was restored. The next backup or "
            "'capsa put' merges what both stored. Nothing is lost."
        )
    if joined and now - joined < _TOLD_SECONDS:
        return (
            "Two copies of this data directory were in use, and both changed the catalog. The changes have been "
            "merged, and nothing is lost."
        )
    return ""


def check_copies_of_home(*, joining: bool, joined: int, now: float) -> list[Finding]:
    """Report that two copies of this data directory were in use, until a month after their catalogs were merged."""
    told = describe_copies(joining=joining, joined=joined, now=now)
    return [Finding("copied", Level.NOTE if joining else Level.OK, told)] if told else []


def check_keys_elsewhere(*, duplicate: bool, forks: int, alarms: int) -> list[Finding]:
    """Report signs that a data directory is in use in two places, or that an invite was used twice."""
    findings = []
    if duplicate:
        findings.append(
            Finding(
                "duplicate",
                Level.ERROR,
                "Another process uses a copy of this data directory, so neither stores anything new.",
                advise(
                    "Stop one of the two and delete its copy of the data directory, then restart the other. For a "
                    "second device, create a separate data directory with `capsa recover`."
                ),
            )
        )
    if forks:
        findings.append(
            Finding(
                "catalogs",
                Level.WARNING,
                "Two copies of a data directory were in use, and both changed its catalog "
                f"({count_of(forks, 'device')}).",
                advise(
                    "The next backup or `capsa put PATH` there merges the changes, so that nothing is lost. "
                    "Use only one copy from now on."
                ),
            )
        )
    if alarms:
        findings.append(
            Finding(
                "invites",
                Level.WARNING,
                f"{count_of(alarms, 'invite')} {'was' if alarms == 1 else 'were'} used by more than one person.",
                advise("Ask the people you invited whether they know the members that `capsa peers` lists."),
            )
        )
    return findings


def check_flooding(names: Sequence[str]) -> list[Finding]:
    """Warn of members who sign enough invites or other statements to exhaust the network's shared quota."""
    if not names:
        return []
    return [
        Finding(
            "flooding",
            Level.WARNING,
            f"Very many invites or other statements come from {listed(names)}: nobody else may be able to join soon.",
            advise(
                "Look at `capsa members`. The network's leader can stop this with `capsa revoke NAME --with-invitees`.",
            ),
        )
    ]


def check_replacement(old: str, successor: str) -> Finding:
    """Report that this computer did not replace a lost computer, because another computer did so at the same time."""
    message = (
        f"This computer does not replace {old}: {successor} replaced it at the same time, and has taken over its "
        "folders."
    )
    return Finding("replacement", Level.NOTE, message, "Back them up there, or under other names here.")


def check_follower(*, leads: bool, members: int, follower: bool) -> list[Finding]:
    """Remind the leader of a network with three or more members to name a member who can take over."""
    if not leads or follower or members < _MEMBERS_TO_FOLLOW:
        return []
    return [
        Finding(
            "succession",
            Level.NOTE,
            "You lead this network, and nobody can take over if you become unavailable. Name a member with 'capsa "
            "succession'.",
        )
    ]
