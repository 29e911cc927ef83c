"""How a computer leaves its network: the messages from the command to its home's node, and whether it may go.

The node takes nothing more, and moves what it keeps for others. Then the command signs the revocation of this device.
All of it can be repeated: an interrupted departure goes on where it ended.
"""

from __future__ import annotations

from enum import IntEnum, StrEnum
from typing import Annotated

from msgspec import Meta

from capsa.core.messages import Count, Message


class LeaveStep(IntEnum):
    """What the node is to do."""

    ASK = 0
    BEGIN = 1
    UNDO = 2
    END = 3


class Leave(Message, frozen=True, array_like=True):
    """Take a step towards leaving the network; the reply is `LeaveReply`.

    To end, the signed `revocation` of this device is taken in, and told to all that can be reached.
    """

    code = 216
    step: LeaveStep = LeaveStep.ASK
    revocation: Annotated[bytes, Meta(max_length=48 * 1024)] = b""


class LeaveReply(Message, frozen=True, array_like=True):
    """Whether the node is `leaving`, and whether it has `left`; what is still here.

    `moving` bytes for others are still to be moved or looked at. Too few other nodes have `stuck` bytes, and none takes
    them. `alone` of this home's own claims are on no other node that answers. `others` are the nodes that do; `told`
    says how many of them heard of the revocation.
    """

    code = 217
    leaving: bool
    left: bool
    moving: Count = 0
    stuck: Count = 0
    alone: Count = 0
    others: Count = 0
    told: Count = 0


class Readiness(StrEnum):
    """Whether a node can leave without harm."""

    READY = "ready"
    MOVING = "moving"
    NO_OTHERS = "no others"
    """Nothing can be moved, and no node would learn that it left."""
    STUCK = "stuck"
    """Other nodes take no more of what is here."""
    ALONE = "alone"
    """Files of its owner are on no other node that answers."""


def judge_readiness(reply: LeaveReply) -> Readiness:
    """Return what still keeps a node from leaving, the first thing to do first."""
    if not reply.others:
        return Readiness.NO_OTHERS
    if reply.moving:
        return Readiness.MOVING
    if reply.alone:
        return Readiness.ALONE
    return Readiness.STUCK if reply.stuck else Readiness.READY
