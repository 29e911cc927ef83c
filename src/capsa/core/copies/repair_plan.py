"""Plan the steps of `verify`, of `repair`, and of the weekly reconciliation of claims with the needed data.

A command has two plans. The inspection verifies the copies, and releases nothing. The follow-up depends on what the
inspection has found. `capsa.api.copies.reconciliation` carries out the steps in their order.
"""

from __future__ import annotations

from enum import Enum, auto

from msgspec import Struct

from capsa.errors import UsageError


class Step(Enum):
    """One action of a plan. Only the two release steps can lead to the deletion of data."""

    AWAIT_INHERITANCE = auto()
    """Wait until the node has taken over the claims of revoked computers."""
    RENEW = auto()
    """Claim needed data again where its claim is missing."""
    RENEW_FOR_TARGETS = auto()
    """Claim the data of revoked computers, because only claimed data is copied to targets."""
    HEAL = auto()
    """Renew claims for the losses that the inspection has found, and copy and verify whatever that brings back."""
    RELEASE_DUE = auto()
    """Release the unneeded claims whose waiting period has ended."""
    RELEASE_AT_ONCE = auto()
    """Release the unneeded claims without a waiting period."""
    UPDATE_TARGETS = auto()
    FIND_LOST_CATALOGS = auto()
    COUNT = auto()
    """Count the copies of all needed data, for the health status."""
    COUNT_IF_LOSS_SUSPECTED = auto()
    """Count only if a catalog is lost, or if the node suspects a loss after the earlier steps."""


class RepairRequest(Struct, frozen=True, kw_only=True):
    """What the owner has asked for. Creating a contradictory request raises `UsageError`."""

    repair: bool = False
    """Whether the command is `repair` rather than `verify`."""
    everything: bool = True
    """Whether the command covers all data, rather than one file or folder."""
    deep: bool = False
    """Whether to read all blocks instead of samples."""
    release_unneeded: bool = False
    """Whether to release unneeded claims without the waiting period."""

    def __post_init__(self) -> None:
        if self.release_unneeded and not self.everything:
            raise UsageError("Unneeded data belongs to no file or folder.", "Leave out the name.")

    @property
    def reads_targets(self) -> bool:
        """Whether the connected targets are read completely, and their damaged blocks rewritten."""
        return self.repair or self.deep


class Places(Struct, frozen=True, kw_only=True):
    """Where this computer keeps its remote copies."""

    has_targets: bool = False
    only_targets: bool = False
    """Whether targets take the place of other members."""


class Inspection(Struct, frozen=True, kw_only=True):
    """The plan for verifying the copies."""

    preparation: tuple[Step, ...] = ()
    """The steps that precede the verification."""
    deep: bool = False
    """Whether the verification reads all blocks instead of samples."""
    repair: bool = False
    """Whether the verification creates the copies that it finds missing."""


class Losses(Struct, frozen=True, kw_only=True):
    """What an inspection has found."""

    missing_copies: bool = False
    damaged_snapshots: bool = False
    suspected: bool = False
    """Whether the node suspects that needed data has no copy or no claim."""


def plan_inspection(request: RepairRequest, places: Places) -> Inspection:
    """Decide how to verify the copies, and what to do before that."""
    if not request.repair:
        # Without members, the health status would call damaged local blocks lost, so they are restored at once.
        return Inspection(deep=request.deep, repair=places.only_targets)
    preparation = []
    if request.everything:
        preparation += [Step.AWAIT_INHERITANCE, Step.RENEW]
        if places.has_targets:
            preparation.append(Step.RENEW_FOR_TARGETS)
    # Without members, no holder's proof can reveal local damage, so all local blocks are read.
    return Inspection(preparation=tuple(preparation), deep=places.only_targets, repair=True)


def plan_follow_up(request: RepairRequest, places: Places, losses: Losses) -> list[Step]:
    """Return the steps that follow an inspection."""
    if request.repair:
        return _after_repair(request, places, losses)
    return _after_verification(request, places, losses)


def _after_verification(request: RepairRequest, places: Places, losses: Losses) -> list[Step]:
    steps = []
    if request.everything:
        # After a recovery from a full target, needed data can be in that target's bin, with a released claim.
        if places.only_targets and losses.missing_copies and losses.suspected:
            steps.append(Step.HEAL)
        steps.append(Step.FIND_LOST_CATALOGS)
    if losses.missing_copies or losses.damaged_snapshots:
        steps.append(Step.COUNT)
    else:
        steps.append(Step.COUNT_IF_LOSS_SUSPECTED)
    return steps


def _after_repair(request: RepairRequest, places: Places, losses: Losses) -> list[Step]:
    if not request.everything:
        return []
    steps = []
    if losses.damaged_snapshots:
        steps.append(Step.HEAL)
    steps.append(Step.RELEASE_AT_ONCE if request.release_unneeded else Step.RELEASE_DUE)
    # Renewing and releasing claims changes the catalog.
    if places.has_targets:
        steps.append(Step.UPDATE_TARGETS)
    return [*steps, Step.FIND_LOST_CATALOGS, Step.COUNT]


def plan_weekly_pass(*, is_new_home: bool) -> list[Step]:
    """Return the steps of the weekly reconciliation. A new data directory has nothing to reconcile yet."""
    return [] if is_new_home else [Step.RENEW, Step.RELEASE_DUE, Step.COUNT]
