"""Bugs that show when an owner relies on targets."""

from __future__ import annotations

import random
from typing import Final

from capsa.testing.swarm.targets.plans import REMOTE, ends_with_clearance
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import YEARS as WORKLOAD
from capsa.testing.swarm.years.network_change import Fault
from capsa.testing.swarm.years.plans import ActionKind, Feature, YearsPlan
from tests.mutants.bugs.years import in_order
from tests.mutants.mutant import Edit, Mutant, mutant


def _is_alone(plan: YearsPlan) -> bool:
    return bool(plan.media) and not plan.friends


def _a_new_target_follows_a_recovery(plan: YearsPlan) -> bool:
    has_two_media = len({action.medium for action in plan.actions}) > 1
    return (
        _is_alone(plan)
        and has_two_media
        and in_order(plan, ActionKind.RECOVER, ActionKind.ADD)
        and not plan.has(ActionKind.REPLACE)
    )


def _a_restore_meets_damage(plan: YearsPlan) -> bool:
    return (
        _is_alone(plan)
        and Feature.NO_LOCAL_COPY in plan.features
        and in_order(plan, ActionKind.DAMAGE, ActionKind.RESTORE_ALL)
    )


def _damage_is_repaired(plan: YearsPlan) -> bool:
    has_other_repairs = plan.has(ActionKind.USE_CLONE) or plan.has(ActionKind.EMPTY)
    return _is_alone(plan) and not has_other_repairs and in_order(plan, ActionKind.DAMAGE, ActionKind.SYNC)


def _a_disk_misses_a_backup(plan: YearsPlan) -> bool:
    return bool(plan.media) and in_order(plan, ActionKind.BACKUP, ActionKind.PULL, ActionKind.BACKUP)


def _a_move_crashes_in_its_commit(plan: YearsPlan) -> bool:
    moves = (action for action in plan.actions if action.kind is ActionKind.MOVE)
    faults = (Fault.draw(random.Random(action.seed), action.steps) for action in moves)
    return _is_alone(plan) and any(one and one.waits_for_commit and not one.kind.is_lack_of_space for one in faults)


TARGETS: Final[tuple[Mutant, ...]] = (
    mutant(
        "recovered data is not copied to the other targets",
        {Invariant.NAMED_PLACES_RECOVER},
        Edit(
            "node/targets/update.py",
            """
        return {self._config.node, *self._members.revoked_devices(), *carried}
""",
            """
        return {self._config.node, *self._members.revoked_devices()}
""",
        ),
        needs=_a_new_target_follows_a_recovery,
        workload=WORKLOAD,
    ),
    mutant(
        "a target still counts for a block that a read has missed",
        {Invariant.NAMED_PLACES_RECOVER},
        Edit(
            "node/targets/connection.py",
            """
        if data is None and block not in self._reported_losses:
            await self.report_losses([block], own_prefix)
""",
            """
        if data is None and block not in self._reported_losses:
            self._has_new_listing = False
""",
        ),
        needs=_a_restore_meets_damage,
        workload=WORKLOAD,
    ),
    mutant(
        "a bad sector in the descriptor stops a recovery",
        {Invariant.RECOVERY_SALVAGES},
        Edit(
            "stores/targets/contents.py",
            """
        except (FormatError, HomeError, UnreadableError) as error:
""",
            """
        except (FormatError, HomeError) as error:
""",
        ),
        needs=lambda plan: plan.has(ActionKind.DAMAGE),
        workload=WORKLOAD,
    ),
    mutant(
        "a stray name hides the states before it",
        {Invariant.NAMED_PLACES_RECOVER},
        Edit(
            "stores/targets/states.py",
            """
        for name in reversed(self._names):
            if cached and name == cached.name:
""",
            """
        for name in self._names[-1:]:
            if cached and name == cached.name:
""",
        ),
        needs=lambda plan: in_order(plan, ActionKind.STRAY, ActionKind.BACKUP),
        workload=WORKLOAD,
    ),
    mutant(
        "without a daemon, the bin is never emptied",
        {Invariant.SPACE_RETURNS},
        Edit(
            "node/maintenance.py",
            """
            is_collected = await self.collector.collect(discarding=is_daily)
""",
            """
            is_collected = await self.collector.collect(discarding=False)
""",
        ),
        needs=ends_with_clearance,
        workload=WORKLOAD,
    ),
    mutant(
        "a target counts for claims that it does not list",
        {Invariant.NAMED_PLACES_RECOVER},
        Edit(
            "core/copies/locations.py",
            """
        found[span.claim] = tuple(one for one in candidates if one in listing and not listing[one] & bits)
""",
            """
        found[span.claim] = tuple(one for one in candidates if not listing.get(one, 0) & bits)
""",
        ),
        needs=_a_disk_misses_a_backup,
        workload=WORKLOAD,
    ),
    mutant(
        "a file on a target is listed as lacking copies",
        {Invariant.NO_FALSE_ALARM},
        Edit(
            "client/copies/counts.py",
            """
        return min(self.durable, self.wanted) if self.is_safe_on_targets else self.wanted
""",
            """
        return self.wanted
""",
        ),
        needs=_is_alone,
        workload=WORKLOAD,
    ),
    mutant(
        "a state is written before a remote lists its objects",
        {Invariant.NAMED_PLACES_RECOVER},
        Edit(
            "node/targets/update.py",
            """
            await store.flush()
            await store.wait_until_listed()
""",
            """
            await store.flush()
""",
        ),
        needs=lambda plan: _is_alone(plan) and REMOTE in plan.media,
        workload=WORKLOAD,
    ),
    mutant(
        "parity corrects unreadable sectors, but not wrong bytes",
        {Invariant.RECOVERY_SALVAGES},
        Edit(
            "stores/targets/correction.py",
            """
        if found and latest.lost.issuperset(latest.index.mismatches(shards, found[0])):
""",
            """
        if found:
""",
        ),
        needs=lambda plan: _is_alone(plan) and plan.has(ActionKind.WEAR),
        workload=WORKLOAD,
    ),
    mutant(
        "a complete update ends the warning of damage",
        {Invariant.FAULTS_STAND},
        Edit(
            "node/targets/observations.py",
            """
            await self._note(target, is_older_copy=False, lost_blocks=0)
""",
            """
            await self._note(target, is_older_copy=False, lost_blocks=0, damage=0)
""",
        ),
        needs=_damage_is_repaired,
        workload=WORKLOAD,
    ),
    mutant(
        "a server counts as full only in words that capsa knows",
        {Invariant.SPACE_RETURNS},
        Edit("node/targets/keeper.py", "connection.failed_writes.mean_full = True", "raise"),
        needs=lambda plan: _is_alone(plan) and plan.has(ActionKind.EMPTY_BIN),
        workload=WORKLOAD,
    ),
    mutant(
        "a cut upload is read to its end, or not at all",
        {Invariant.NO_FALSE_ALARM, Invariant.BACKUP_HEALS},
        Edit("stores/bucket/listing.py", ".may_lag and listed.size < name.size:", ".may_lag and False:"),
        needs=lambda plan: _is_alone(plan) and REMOTE in plan.media and plan.has(ActionKind.UNPLUG),
        workload=WORKLOAD,
    ),
    mutant(
        "a change of networks is committed in several transactions",
        {Invariant.MOVES_WHOLLY},
        Edit("node/state/network_change.py", "    database.write(change)\n", "    change()\n"),
        needs=_a_move_crashes_in_its_commit,
        workload=WORKLOAD,
    ),
    mutant(
        "a change of networks does not say which catalogs came along",
        {Invariant.BACKUP_HEALS, Invariant.NO_FALSE_ALARM},
        Edit("core/members/carried.py", "name, sequences.get(node, 0), successor)", "name, 0, successor)"),
        needs=lambda plan: _is_alone(plan) and plan.has(ActionKind.MOVE) and not plan.has(ActionKind.RECOVER),
        workload=WORKLOAD,
    ),
)
