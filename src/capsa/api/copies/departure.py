"""Take this computer out of its network, once others have the copies that it keeps."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

from msgspec import Struct

from capsa.advice import advise, at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import looks
from capsa.api.members.loss import try_to_foresee
from capsa.api.results import Loss
from capsa.client.members import read_roster
from capsa.core.copies.departure import Leave, LeaveReply, LeaveStep, Readiness, judge_readiness
from capsa.core.members.revocation import time_after
from capsa.core.members.statements import revoke
from capsa.core.signatures import encode_signed
from capsa.core.text.quantities import count_of, show_size
from capsa.errors import RefusedError

_LOOKS_MIN: Final = 10
"""How often a node has to say that the same is stuck, over some twenty seconds: others may be about to answer."""
_LOOK_SECONDS: Final = 60.0
"""How long a computer that leaves at once looks for what is lost with it."""


class Departure(Struct, frozen=True):
    """How far this computer is in leaving: `left` at the end.

    `moving` bytes are still to be moved to others, and for `stuck` bytes other nodes lack copies. `alone` versions of
    this owner's files and catalog are on no other computer that answers. `told` other nodes heard that it left.
    `loss` is what leaving at once did to files, if that could be found out.
    """

    left: bool
    moving: int
    stuck: int
    alone: int
    told: int = 0
    loss: Loss | None = None


async def is_last_device(connection: CommandContext) -> bool:
    """Whether this owner has no other device in the network."""
    nodes = (await read_roster(connection.link, connection.home.network)).nodes
    return not any(owner == connection.home.owner for node, owner in nodes.items() if node != connection.home.node)


async def undo_leaving(connection: CommandContext) -> Departure:
    """Stay in the network, and keep copies for others again; `RefusedError` if this computer has left."""
    return _departure(await connection.link.ask(Leave(LeaveStep.UNDO), LeaveReply))


async def leave(connection: CommandContext, *, now: bool = False) -> AsyncIterator[Departure]:
    """Leave the network, and yield how far that is; a repeat goes on where an earlier call ended.

    Raises `RefusedError`, and this computer keeps copies for others as before, if no other node answers or takes what
    is here. With `now`, it leaves without waiting, whatever lacks copies then.
    """
    reply = await connection.link.ask(Leave(LeaveStep.ASK if now else LeaveStep.BEGIN), LeaveReply)
    stuck, before = 0, reply
    async for _ in looks(None):
        if now or reply.left:
            break
        reply = await connection.link.ask(Leave(), LeaveReply)
        yield _departure(reply)
        readiness = judge_readiness(reply)
        if readiness is Readiness.READY:
            break
        same = (reply.stuck, reply.alone, reply.others) == (before.stuck, before.alone, before.others)
        stuck = stuck + 1 if same and readiness is not Readiness.MOVING else 0
        before = reply
        if stuck >= _LOOKS_MIN:
            await undo_leaving(connection)
            raise _refusal(readiness, reply)
    loss = await try_to_foresee(connection, {connection.home.node}, _LOOK_SECONDS) if now and not reply.left else None
    if not reply.left:
        reply = await connection.link.ask(Leave(LeaveStep.END, await _revoke(connection)), LeaveReply)
    yield _departure(reply, loss)


async def _revoke(connection: CommandContext) -> bytes:
    """Sign the revocation of this device, which keeps whom it admitted."""
    home, key = connection.home, connection.keys.signing
    roster = await read_roster(connection.link, home.network)
    created, keeps = time_after(roster, home.owner, int(connection.clock.now())), roster.works_of(home.node)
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
        "Invite another person, or ask others for more space."
        + at_terminal("Or leave with --now: there will be fewer copies than wanted."),
    )


def _departure(reply: LeaveReply, loss: Loss | None = None) -> Departure:
    return Departure(reply.left, reply.moving, reply.stuck, reply.alone, reply.told, loss)
