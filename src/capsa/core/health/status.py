"""Judge a node's health by its status reply: `ok`, `degraded` or `alone`, and why."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.core.control.status import MISPLACED, StatusReply
from capsa.core.health.alarms import Problem
from capsa.core.text.quantities import count_of


def find_troubles(reply: StatusReply) -> list[str]:
    """Return what keeps this computer from storing anything new, in words."""
    reasons = []
    if reply.duplicate:
        reasons.append("another process uses a copy of this home: neither stores anything new (see 'capsa doctor')")
    if reply.left:
        reasons.append("this computer has left the network: nothing new is stored from it")
    if not reply.admitted:
        reasons.append("not admitted to the network yet")
    if has_misplaced_files(reply.failure):
        reasons.append("files of this home were deleted, moved or replaced, so nothing new is stored: restart the node")
    elif reply.failure:
        reasons.append("the disk failed, so nothing new is stored: check it, restart the node")
    if reply.full:
        reasons.append("the disk is full: nothing new is stored on it")
    return reasons


def has_misplaced_files(failure: str) -> bool:
    """Whether a node's failure is that files of its home were deleted, moved or replaced while it ran."""
    return MISPLACED in failure


def judge_health(reply: StatusReply, more: Sequence[str] = ()) -> tuple[str, list[str]]:
    """Return `ok`, `degraded` or `alone`, and the reasons in words; `more` are those that the node does not know."""
    reasons = find_troubles(reply)
    if reply.underreplicated:
        reasons.append("some data lacks copies")
        if reply.refusing:
            reasons.append(f"{count_of(len(reply.refusing), 'node has', 'nodes have')} no more space for your files")
    if reply.distrusted:
        nodes = count_of(len(reply.distrusted), "node")
        reasons.append(f"copies on {nodes} do not count, because blocks keep getting lost there")
    if reply.missed:
        blocks = count_of(reply.missed, "block that was", "blocks that were")
        reasons.append(f"another node misses {blocks} stored here: check the disk")
    if reply.damaged:
        reasons.append(f"data on this disk is damaged ({count_of(reply.damaged, 'block')})")
    if reply.alarms:
        reasons.append(
            f"{count_of(reply.alarms, 'invite was', 'invites were')} used by several people (see 'capsa doctor')"
        )
    if reply.flooding:
        reasons.append(f"{count_of(len(reply.flooding), 'member')} may be flooding the network (see 'capsa doctor')")
    if reply.slowed:
        members = count_of(len(reply.slowed), "member asks", "members ask")
        reasons.append(f"{members} too much of this computer (see 'capsa doctor')")
    own_fork = bool(reply.forks and reply.joining)
    if own_fork:
        reasons.append("two copies of this home were in use: the next 'capsa put' joins what both stored")
    if reply.forks > own_fork:
        devices = count_of(reply.forks - own_fork, "device")
        reasons.append(f"the keys of {devices} may be in use in two places (see 'capsa doctor')")
    if not reply.alive:
        return "alone", [*reasons, "no other node answers: new files are stored on this computer only", *more]
    if reply.vanished:
        others = reply.alive + reply.suspect + reply.gone
        reasons.append(f"{reply.vanished} of {others} other nodes went off at once, or this computer is cut off")
    elif (missed := reply.suspect + reply.gone - reply.announced) > 0:
        silent = count_of(missed, "other node does", "other nodes do")
        reasons.append(f"{silent} not answer")
    return ("degraded" if reasons or more else "ok"), [*reasons, *more]


def find_problems(reply: StatusReply, overdue: Sequence[str]) -> dict[Problem, str]:
    """Return what is wrong with a node and the folders that it keeps, in words."""
    problems = {}
    if reply.failure:
        problems[Problem.DISK] = "The disk failed, so nothing new is stored: check it, then restart the node."
    if reply.full:
        problems[Problem.FULL] = "The disk is full: nothing new is stored on it."
    if reply.damaged or reply.missed:
        blocks = count_of(reply.damaged + reply.missed, "block")
        problems[Problem.DAMAGE] = f"Data on this disk is damaged or missing ({blocks}): check the disk."
    if reply.underreplicated:
        problems[Problem.COPIES] = "Some files lack copies on other computers: 'capsa status' says why."
    if overdue:
        problems[Problem.BACKUP] = "; ".join(overdue)
    return problems
