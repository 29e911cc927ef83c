"""Take this computer out of its network, once others have the copies that it keeps."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise, at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import status_polls
from capsa.api.members.loss import read_copies, try_predict_loss
from capsa.api.members.quorum import find_quorum_fault
from capsa.api.results import Loss
from capsa.client.members import read_roster
from capsa.client.scan.jobs import ignore_progress
from capsa.core.copies.departure import Leave, LeaveReply, LeaveStep, Readiness, judge_readiness
from capsa.core.members.revocation import time_after
from capsa.core.members.statements import revoke
from capsa.core.signatures import encode_signed
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import CapsaError, RefusedError

_STALLED_POLLS_MAX: Final = 10
"""The number of polls without progress after which leaving is given up.

They take about twenty seconds, which gives other nodes time to answer.
"""
_PREDICTION_SECONDS: Final = 60.0
"""The time limit for predicting the data loss when a computer leaves the network without waiting."""


class Departure(Struct, frozen=True):
    """The progress of this computer in leaving the network."""

    left: bool
    """Whether the computer has left."""
    moving: int
    """The bytes that remain to be moved to other nodes."""
    stuck: int
    """The bytes that have too few copies elsewhere, and that no other node accepts."""
    alone: int
    """The number of versions of your files and catalog that no other reachable computer has."""
    told: int = 0
    """The number of other nodes that were informed of the departure."""
    loss: Loss | None = None
    """How leaving without waiting has affected files, if that could be determined."""


async def is_last_device(connection: CommandContext) -> bool:
    """Whether this owner has no other device in the network."""
    nodes = (await read_roster(connection.link, connection.home.network)).nodes
    return not any(owner == connection.home.owner for node, owner in nodes.items() if node != connection.home.node)


async def undo_leaving(connection: CommandContext) -> Departure:
    """Stay in the network, and keep copies for others again; `RefusedError` if this computer has left."""
    return _departure(await connection.link.ask(Leave(LeaveStep.UNDO)))


async def leave(connection: CommandContext, *, now: bool = False) -> AsyncIterator[Departure]:
    """Hand this computer's copies to other nodes, leave the network, and yield the progress.

    Repeating the call resumes an interrupted departure. If no other node answers or accepts the data, the departure is
    undone and `RefusedError` is raised. If `now` is set, the computer leaves immediately, even if copies are lost.
    """
    if not now and (fault := await find_quorum_fault(connection.link, without={connection.home.node})):
        raise RefusedError(
            f"This host has not left, because reads and writes would fail on the others. {fault}",
            advise(
                "Start the other hosts first. If only one is to remain, run `capsa revoke NAME --override-quorum` "
                "there, with this host's name.",
                web="Start the other hosts first.",
            ),
        )
    reply = await connection.link.ask(Leave(LeaveStep.ASK if now else LeaveStep.BEGIN))
    if not (now or reply.left):
        if reply.others:
            await _read_own_copies(connection)
        async for progress in _follow_hand_over(connection, reply, with_own_files=True):
            reply = progress
            yield _departure(progress)
    loss = (
        await try_predict_loss(connection, {connection.home.node}, _PREDICTION_SECONDS)
        if now and not reply.left
        else None
    )
    if not reply.left:
        reply = await connection.link.ask(Leave(LeaveStep.END, await sign_own_revocation(connection)))
    yield _departure(reply, loss)


async def _read_own_copies(connection: CommandContext) -> None:
    """Have the holders read the owner's data, so that the node replaces damaged copies before it leaves."""
    try:
        await read_copies(connection, ignore_progress)
    except CapsaError as error:
        await undo_leaving(connection)
        raise RefusedError(
            f"This computer has not left, because the other copies of your files could not be read. {error.message}",
            error.advice + at_terminal("Or leave with --now, and maybe lose files."),
        ) from None


async def hand_over(connection: CommandContext) -> AsyncIterator[Departure]:
    """Move the copies that this computer holds for others to other nodes, without leaving, and yield the progress.

    The node accepts no new copies until `undo_leaving` is called. Raises `RefusedError` as `leave` does, and at once if
    no other node is connected.
    """
    if not (before := await connection.link.ask(Leave())).others:
        raise _refusal(Readiness.NO_OTHERS, before)
    before = await connection.link.ask(Leave(LeaveStep.BEGIN))
    async for reply in _follow_hand_over(connection, before, with_own_files=False):
        yield _departure(reply)


async def _follow_hand_over(
    connection: CommandContext, before: LeaveReply, *, with_own_files: bool
) -> AsyncIterator[LeaveReply]:
    """Yield the node's progress until it is ready to leave. If it stalls, undo the departure and raise `RefusedError`.

    `with_own_files` says whether the owner's files must be on other computers, too.
    """
    stalled = 0
    async for _ in status_polls(None):
        reply = await connection.link.ask(Leave())
        reply = reply if with_own_files else replace(reply, alone=0)
        yield reply
        readiness = judge_readiness(reply)
        if readiness is Readiness.READY or reply.left:
            return
        same = (reply.stuck, reply.alone, reply.others) == (before.stuck, before.alone, before.others)
        stalled = stalled + 1 if same and readiness is not Readiness.MOVING else 0
        before = reply
        if stalled >= _STALLED_POLLS_MAX:
            await undo_leaving(connection)
            raise _refusal(readiness, reply)


async def sign_own_revocation(connection: CommandContext) -> bytes:
    """Return a signed revocation of this device, under which the members that it admitted remain members."""
    home, key = connection.home, connection.keys.signing
    roster = await read_roster(connection.link, home.network)
    created, keeps = time_after(roster, home.owner, int(connection.clock.now())), roster.statements_to_keep(home.node)
    return encode_signed(revoke(key, home.network, subject=home.node, created=created, keeps=keeps))


def _refusal(readiness: Readiness, reply: LeaveReply) -> RefusedError:
    if readiness is Readiness.NO_OTHERS:
        return RefusedError(
            "No other node answers, so no data can be moved, and nobody would learn that this computer has left.",
            "Try again when others are online."
            + at_terminal("Or leave with --now: they learn it when they meet this node."),
        )
    if readiness is Readiness.ALONE:
        files = count_of(reply.alone, "version of your files is", "versions of your files are")
        return RefusedError(
            f"{files} on no other computer that answers now.",
            advise(
                "Try again when others are online, or store them with copies (`capsa verify` names them). "
                "Or leave with --now, and maybe lose them.",
                web="Try again when others are online.",
            ),
        )
    return RefusedError(
        f"No other node accepts {show_size(reply.stuck)} of the data that this node holds for others.",
        "Invite another person, or ask others for more space. Also check that this node can read its disk or bucket."
        + at_terminal("Or leave with --now: there will be fewer copies than wanted."),
    )


def _departure(reply: LeaveReply, loss: Loss | None = None) -> Departure:
    return Departure(reply.left, reply.moving, reply.stuck, reply.alone, reply.told, loss)
