"""Classify the control requests by what they change, for a node or a command that has to refuse changes."""

from __future__ import annotations

from typing import Final

from capsa.core.catalog.chains import ChangeChain
from capsa.core.control import commands as c
from capsa.core.control.claims import Adopt, RestoreBlocks
from capsa.core.control.copies import Evict, Rescue
from capsa.core.control.target_writes import HoldOnTarget
from capsa.core.control.targets import AddTarget, ListHeldBack, ReleaseOnTarget, RemovalsCopied, Task, WorkOnTarget
from capsa.core.copies.departure import Leave, LeaveStep
from capsa.core.copies.offload import Offload
from capsa.core.messages import Message
from capsa.core.publications import Publish

_FOR_PUTS: Final = {
    c.StoreBlocks,
    c.Stage,
    c.Commit,
    c.CommitBlocks,
    c.OpenPuts,
    c.ForgetPuts,
    c.StalePuts,
    Adopt,
    RestoreBlocks,
    Rescue,
}
_FOR_CATALOG: Final = {c.TakeHeadLock, c.PublishHead, ChangeChain, Publish}
_FOR_SPACE: Final = {c.EndClaims, c.EmptyBin, Evict, Offload}
_FOR_TARGETS: Final = {AddTarget, WorkOnTarget, RemovalsCopied, ListHeldBack, ReleaseOnTarget, HoldOnTarget}
CHANGING: Final = _FOR_PUTS | _FOR_CATALOG | _FOR_SPACE | _FOR_TARGETS
"""The request types that modify the owner's blocks, claims, catalog or targets."""


def only_recovers(message: Message) -> bool:
    """Whether a modifying request only fetches the owner's data from other computers or from a target."""
    return isinstance(message, Rescue) or (isinstance(message, WorkOnTarget) and message.task is Task.RECOVER)


def needs_valid_settings(message: Message) -> bool:
    """Whether a request may delete data here or on a target, or fixes how long a target keeps removed data."""
    if isinstance(message, Leave):
        return message.step in (LeaveStep.BEGIN, LeaveStep.END)
    is_risky = isinstance(message, c.EmptyBin | Evict | Offload | AddTarget | WorkOnTarget | ReleaseOnTarget)
    return is_risky and not only_recovers(message)
