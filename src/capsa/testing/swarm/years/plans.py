"""Plan a simulation of years of use from a seed: the owner's actions, and the faults of the computers.

A run begins with a sequential phase (the routine) of backups and faults, with a random subset of the features ("Swarm
testing", Groce et al., 2012). In every fifth run this phase is short, and is followed by concurrent actions during
which computers are lost.

An impossible action is skipped. Any subset of a plan is therefore valid, which allows shrinking.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import cycle
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.testing.world.sources import seeded_rng

SLOTS: Final = ("home", "work")
"""The slots for the owner's computers. The slot `home` holds the computer `home1`, and after its loss `home2`."""
FRIENDS: Final = ("ben", "cat", "dan", "eve", "fay", "gus", "hal", "ida", "joe")
SECONDS: Final = 70.0
"""The simulated time during which concurrent actions start. Losses of computers and recoveries may come later."""
_OPERATIONS: Final = (2, 5)
_FAULTS_MAX: Final = 3
_SEEDS_PER_THEFT: Final = 6
_SEEDS_PER_TARGET: Final = 4
_REMOTE_CYCLE: Final = 17
_WITH_REMOTE: Final = frozenset({2, 5, 7, 16})
"""The values of `seed % _REMOTE_CYCLE` for which one target is an eventually consistent remote."""
MOVE_CYCLE: Final = 37
_WITH_DEPARTURE: Final = frozenset(range(15)) - {5}
"""The values of `seed % MOVE_CYCLE` whose owner leaves the friends, if the plan has one computer and is sequential."""
_FAULTY_MOVE_SHARE: Final = 0.6
_MOVE_STEPS_MAX: Final = 200
"""About as many changes and syncs of the disk as the commit of a change of networks and the next start make."""
_CONCURRENT_SHARE: Final = 0.2
_ROUTINE_STEPS_MAX: Final = 150
_STEPS_MAX: Final = 60
_RECOVERY_SECONDS: Final = 6.0
"""The time that a plan allows for a command that queries all members, and so waits for the lost computer."""


class ActionKind(StrEnum):
    """The kinds of user actions and injected faults in a simulation of years of use."""

    PUT = "store files"
    MIRROR = "change a folder, and mirror it"
    NIGHT = "change a folder, and have it backed up"
    REMOVE = "remove files"
    OFFLOAD = "offload files"
    FETCH_BACK = "fetch offloaded files back"
    SNAPSHOT = "make a snapshot"
    FORGET = "forget snapshots"
    READ = "read all files"
    DRILL = "drill"
    BACKUP = "change a folder, and back it up by hand"
    BACKUP_AGAIN = "back up an unchanged folder"
    APPLY_RULES = "forget by keep rules"
    COMPACT = "compact"
    REPAIR = "repair"
    S3 = "write and delete S3 objects"

    LOSE = "a computer is lost"
    RECOVER = "recover on a new computer"
    REPLACE = "replace a lost computer"
    REVOKE_LOST = "revoke a lost computer"
    RESTORE = "restore the folder"
    FIND = "a lost computer is found"
    STEAL = "a thief destroys all, and the computer"
    REWIND = "restore all as it was before the theft"

    RESTORE_ALL = "restore every snapshot"
    RESTORE_ELSEWHERE = "if green, lose the computer and restore every snapshot"
    COPIES = "change the number of copies"
    DAYS = "days pass and bins expire"
    ROT = "every copy of a block rots"
    TAKE_IMAGE = "take a disk image"
    OLD_IMAGE = "start from the old disk image"
    NO_SPACE = "all friends become full"
    SPACE = "friends have space again"
    TURN = "only this friend is on"
    ISOLATE = "lose the network"
    REUNITE = "all are online again"
    WRONG_CLOCK = "the clock goes wrong"
    RIGHT_CLOCKS = "clocks are set right"
    PLUG = "plug in the target"
    UNPLUG = "the target will be pulled"
    SYNC = "update the target"

    SWAP = "plug in only this disk"
    ADD = "plug in and add a further target"
    PULL = "unplug all disks"
    VERIFY = "verify"
    DAMAGE = "a target is damaged"
    WEAR = "a disk gets damage that parity can correct"
    STRAY = "a stray file appears on a target"
    FILL = "a target becomes full"
    EMPTY_BIN = "empty the bin of a target"
    ENLARGE = "a target has space again"
    CLONE = "clone a disk"
    USE_CLONE = "plug in the clone"
    EMPTY = "a bucket is emptied"
    OUTAGE = "a bucket's service fails or returns"
    DENY = "a remote denies having some files for a moment"
    FAIL_READS = "every read of a file on a target fails"
    HIDE = "the listings of a target leave out some files"
    MOVE = "join a friend if alone, or else go on alone"

    OFF = "switched off for a while"
    OFFLINE = "without network for a while"
    FULL = "disk full"
    WIPE = "a store is lost"
    VANISH = "a friend's computer is lost"
    LEAVE = "a friend leaves"
    EVICT = "a friend evicts the owner"
    REVOKE = "revoke friends"
    INVITE = "a friend joins"
    MONTHS = "all computers sleep for months"


class RareEvent(StrEnum):
    """The rare situations that many simulations of years of use must reach together, to prove their coverage."""

    SHORT_PUT = "a put ended short of copies"
    GREEN = "a verdict was green"
    GREEN_LOCKED = "a verdict was green with locked keys"
    EXCUSED = "a verdict could not know of a loss yet"
    LOST_AT_WORK = "a computer was lost within a command"
    REPLACED_TWICE = "a successor was replaced"
    FOUND_REVOKED = "a revoked computer was found"
    INHERITED_FILE_REMOVED = "a mirror removed a file of a lost computer"
    RESUMED = "a backup was resumed"
    RESCUED = "a revocation fetched last copies"
    DESTROYED = "files were destroyed, and counted"
    VERSION_BACK = "a version came back after a theft"
    SNAPSHOT_BACK = "a snapshot came back after a theft"
    RESTORED = "a snapshot was restored exactly"
    RESTORED_ELSEWHERE = "a snapshot was restored without its computer"
    DAMAGE_REPORTED = "a snapshot was reported as damaged"
    RULE_FORGOT = "a keep rule forgot snapshots"
    SHORT_BACKUP = "a backup ended short of copies"
    NO_LOCAL_COPY = "a backup kept no local copy"
    OLD_FILES = "a backup met files older than a minute"
    SECOND_COMPUTER = "a second computer made a backup"
    FORK_JOINED = "an old disk image wrote with all members online"
    IN_BUCKET = "a bucket held copies"
    HEALED = "one backup and repair made the files safe"
    LOSS_NAMED = "a repair named what is lost"
    EMPTIED = "the holders ended nearly empty"
    TARGET_COLLECTED = "a target got space back"
    TARGET_RECOVERED = "a computer recovered from a target alone"
    WITHOUT_MEMBERS = "a status was green without members or a daemon"
    SOME_ON_TARGET = "a status counted the files on a target that is behind"
    DAMAGE_MET = "a read met damage on a target"
    SALVAGED = "a recovery from a damaged target returned the rest"
    CORRECTED = "a recovery lost nothing to damage that parity can correct"
    CLONE_REFUSED = "a clone was refused"
    TARGET_FULL = "an update found its target full"
    TARGET_SHARED = "two computers updated one target"
    NO_FALSE_ALARM = "all commands agreed that the targets have everything"
    JOINED = "an owner joined a friend with existing backups"
    WENT_ALONE = "an owner went on alone"
    MOVE_REFUSED = "a change of networks was refused"
    MOVE_WITHOUT_SPACE = "a change of networks failed on a full disk"
    CRASHED_UNMOVED = "a crash within a change of networks left the old network"
    CRASHED_MOVED = "a crash within a change of networks left the new network"
    MOVED_RECOVERED_FROM_FRIEND = "after a move, a computer recovered from a friend"
    MOVED_RECOVERED_FROM_TARGET = "after a move, a computer recovered from a converted target"
    MOVED_RECOVERED_FROM_DRAWER = "after a move, a computer recovered from a target of the former network"
    FORMER_COMPUTER_REFUSED = "a computer in a former network was refused by a converted target"


class Feature(StrEnum):
    """An option that is enabled or disabled for a whole simulation run."""

    KEEP_LAST = "--keep-last 2"
    KEEP_DAILY = "--keep-daily 2"
    NO_LOCAL_COPY = "--local-copy no"
    BUCKET = "the first friend stores in a bucket"
    OLD_FILES = "files are older than a minute"
    PACKED_FILES = "most files are large enough for packs"
    SPARSE_PACKS = "one file outlives the others in its pack"
    NO_ALLOWANCE = "full friends also refuse catalog pages"
    TARGET = "a drive is a target"
    REMOTE = "that target is an eventually consistent remote"
    SLOW = "each computer has a slow connection"


MUST_HAPPEN: Final = (*ActionKind, *RareEvent)
EVERY_DAY: Final = tuple(ActionKind)[: tuple(ActionKind).index(ActionKind.LOSE)]
_OTHER_OPERATIONS: Final = EVERY_DAY[EVERY_DAY.index(ActionKind.REMOVE) : EVERY_DAY.index(ActionKind.BACKUP)]
_UPKEEP: Final = (ActionKind.BACKUP, ActionKind.APPLY_RULES, ActionKind.COMPACT, ActionKind.REPAIR)
_OF_FRIENDS: Final = (ActionKind.FULL, ActionKind.WIPE, ActionKind.VANISH, ActionKind.LEAVE, ActionKind.EVICT)
_FAULTS: Final = tuple(ActionKind)[tuple(ActionKind).index(ActionKind.OFF) :]

_FEATURE_SHARES: Final = {
    Feature.KEEP_LAST: 0.25,
    Feature.KEEP_DAILY: 0.45,
    Feature.NO_LOCAL_COPY: 0.3,
    Feature.BUCKET: 0.15,
    Feature.OLD_FILES: 0.8,
    Feature.PACKED_FILES: 0.85,
}
_SEEDS_PER_SLOW: Final = 7
_NO_ALLOWANCE_SHARE: Final = 0.25
_EPISODES: Final = (
    (ActionKind.NO_SPACE, ActionKind.BACKUP, ActionKind.BACKUP, ActionKind.DAYS, ActionKind.SPACE),
    (ActionKind.BACKUP, ActionKind.NO_SPACE, ActionKind.BACKUP, ActionKind.APPLY_RULES, ActionKind.COMPACT),
    (ActionKind.BACKUP, ActionKind.ROT, ActionKind.RESTORE_ALL, ActionKind.BACKUP_AGAIN),
    (ActionKind.ROT, ActionKind.BACKUP, ActionKind.REPAIR),
    (
        ActionKind.TAKE_IMAGE,
        ActionKind.BACKUP,
        ActionKind.ISOLATE,
        ActionKind.OLD_IMAGE,
        ActionKind.BACKUP,
        ActionKind.REUNITE,
        ActionKind.APPLY_RULES,
    ),
    (ActionKind.TAKE_IMAGE, ActionKind.BACKUP, ActionKind.DAYS, ActionKind.OLD_IMAGE, ActionKind.REPAIR),
    (ActionKind.TURN, ActionKind.BACKUP, ActionKind.TURN, ActionKind.BACKUP, ActionKind.REPAIR, ActionKind.REUNITE),
    (ActionKind.WRONG_CLOCK, ActionKind.BACKUP, ActionKind.RIGHT_CLOCKS, ActionKind.APPLY_RULES),
    (ActionKind.BACKUP, ActionKind.BACKUP, ActionKind.APPLY_RULES, ActionKind.COMPACT, ActionKind.DAYS),
    (ActionKind.FORGET, ActionKind.BACKUP, ActionKind.APPLY_RULES, ActionKind.COMPACT, ActionKind.RESTORE_ALL),
    (ActionKind.COPIES, ActionKind.BACKUP_AGAIN),
    (ActionKind.S3, ActionKind.SNAPSHOT, ActionKind.S3),
    (ActionKind.PUT, ActionKind.OFFLOAD, ActionKind.WIPE, ActionKind.BACKUP_AGAIN),
)
"""Short scenarios, each a sequence of related actions. A plan interleaves a few of them, and omits some actions."""
_TARGET_EPISODES: Final = (
    (ActionKind.PLUG, ActionKind.SYNC),
    (ActionKind.PLUG,),
    (ActionKind.SYNC,),
    (ActionKind.UNPLUG,),
    (ActionKind.PLUG, ActionKind.UNPLUG, ActionKind.SYNC),
    (),
    (),
)
"""Sequences of actions with the backup drive. A random sequence is inserted after each ordinary action."""
_COLLECTION: Final = (ActionKind.PLUG, ActionKind.APPLY_RULES, *(ActionKind.DAYS, ActionKind.SYNC) * 3)
"""A sequence of actions that lets a target's bin expire, so that its garbage is collected."""
_LOSSES: Final = (
    (ActionKind.BACKUP_AGAIN, ActionKind.RESTORE_ELSEWHERE, ActionKind.REPLACE, ActionKind.RESTORE),
    (
        ActionKind.LOSE,
        ActionKind.REUNITE,
        ActionKind.RECOVER,
        ActionKind.REPLACE,
        ActionKind.RESTORE,
        ActionKind.BACKUP,
    ),
)


class Action(Struct, frozen=True):
    """One planned user action or injected fault in a simulation of years of use."""

    at: float
    """The start time of a concurrent action, in seconds after the sequential phase has ended."""
    kind: ActionKind
    place: str
    """Where the action happens: the slot of one of the owner's computers, or a friend's name."""
    seed: int
    """The random seed for the action's details."""
    steps: int = 0
    """The number of messages to or from its node at which the command is killed; 0 to let it finish.

    For a move, it is the number of the disk operation at which a fault strikes.
    """
    fatal: bool = False
    """Whether the whole computer is lost at the moment at which the command is killed."""
    routine: bool = False
    """Whether the action is in the sequential phase, where it starts when the previous action has ended."""
    medium: str = ""
    """The name of the disk or bucket that the action concerns, if the plan has backup media."""


class YearsPlan(Struct, frozen=True):
    """The computers, options and actions of one simulation of years of use."""

    seed: int
    copies: int
    """The number of remote copies of each file."""
    slots: tuple[str, ...]
    friends: tuple[str, ...]
    one_folder: bool
    """Whether all of the owner's computers back up their folders under the same stored path."""
    actions: tuple[Action, ...]
    features: tuple[Feature, ...] = ()
    media: tuple[str, ...] = ()
    """The names of the owner's disks and buckets. A plan that has any is run by `capsa.testing.swarm.targets`."""

    @property
    def is_concurrent(self) -> bool:
        """Whether concurrent actions follow the sequential phase."""
        return not all(action.routine for action in self.actions)

    def has(self, *kinds: ActionKind) -> bool:
        """Whether the plan includes all of the given kinds of actions."""
        return set(kinds) <= {action.kind for action in self.actions}


def draw_years(seed: int) -> YearsPlan:
    """Generate a plan in which other members hold the copies. Every fourth seed also gets a backup drive."""
    plan = draw_without_target(seed)
    if seed % _SEEDS_PER_SLOW == _SEEDS_PER_SLOW - 1:
        plan = replace(plan, features=(*plan.features, Feature.SLOW))
    return _with_target(plan) if seed % _SEEDS_PER_TARGET == _SEEDS_PER_TARGET - 1 else plan


def with_departure(plan: YearsPlan) -> YearsPlan:
    """Let the owner of some plans go on alone. A separate random stream keeps the other actions unchanged."""
    if plan.seed % MOVE_CYCLE not in _WITH_DEPARTURE or plan.is_concurrent or len(plan.slots) > 1:
        return plan
    rng, actions = seeded_rng(plan.seed, "moves"), list(plan.actions)
    actions.insert(rng.randint(1, len(actions)), draw_move(rng, plan.slots[0]))
    return replace(plan, actions=tuple(actions))


def draw_move(rng: random.Random, slot: str, medium: str = "") -> Action:
    """Return a change of networks, which mostly meets a fault."""
    steps = rng.randint(1, _MOVE_STEPS_MAX) if rng.random() < _FAULTY_MOVE_SHARE else 0
    return Action(0.0, ActionKind.MOVE, slot, rng.randrange(2**32), steps, routine=True, medium=medium)


def has_remote(seed: int) -> bool:
    """Whether a seed's run uses an eventually consistent remote, if it has any target."""
    return seed % _REMOTE_CYCLE in _WITH_REMOTE


def _with_target(plan: YearsPlan) -> YearsPlan:
    """Add actions with a backup drive to a plan. A separate random stream keeps the other actions unchanged."""
    rng, actions = seeded_rng(plan.seed, "target of years"), list[Action]()
    for number, action in enumerate(plan.actions):
        actions.append(action)
        slot = action.place if action.place in plan.slots else rng.choice(plan.slots)
        kinds = rng.choice(_TARGET_EPISODES) if number else _TARGET_EPISODES[0]
        for later, kind in enumerate(kinds, 1):
            at = 0.0 if action.routine else action.at + later
            actions.append(replace(_action(rng, at, kind, slot), routine=action.routine))
    if not plan.is_concurrent and rng.random() < 0.5:
        slot = rng.choice(plan.slots)
        actions += [Action(0.0, kind, slot, rng.randrange(2**32), routine=True) for kind in _COLLECTION]
    actions.sort(key=lambda action: (not action.routine, action.at))
    features = (Feature.TARGET, Feature.REMOTE) if has_remote(plan.seed) else (Feature.TARGET,)
    return replace(plan, actions=tuple(actions), features=(*plan.features, *features))


def draw_without_target(seed: int) -> YearsPlan:
    """Generate a seed's plan, without any actions that use a backup target."""
    rng, plan = seeded_rng(seed, "routine of years"), draw_concurrent(seed)
    features = tuple(feature for feature, share in _FEATURE_SHARES.items() if rng.random() < share)
    if seeded_rng(seed, "allowance of years").random() < _NO_ALLOWANCE_SHARE:
        features += (Feature.NO_ALLOWANCE,)
    if rng.random() < _CONCURRENT_SHARE:
        # Recovery from a theft depends on the holders' clocks.
        episode = rng.choice(
            [one for one in _EPISODES if ActionKind.WRONG_CLOCK not in one or not plan.has(ActionKind.STEAL)]
        )
        routine = _routine(rng, plan, [episode]) if rng.random() < 0.2 else []
        kinds = rng.sample(_UPKEEP, rng.randint(0, 2))
        upkeep = [_action(rng, rng.choice(plan.actions).at, kind, rng.choice(plan.slots)) for kind in kinds]
        actions = sorted((*plan.actions, *upkeep), key=lambda action: action.at)
        return replace(plan, features=features, actions=(*routine, *actions))
    episodes: list[Sequence[ActionKind]] = [*rng.sample(_EPISODES, rng.choice((1, 2, 2, 3)))]
    # Without these features, most packs would stay more than half in use, and nothing would be compacted.
    if any(ActionKind.COMPACT in one and ActionKind.NO_SPACE not in one for one in episodes):
        features = tuple(dict.fromkeys((*features, Feature.PACKED_FILES, Feature.SPARSE_PACKS)))
    needs_two = any(ActionKind.TURN in one or ActionKind.COPIES in one for one in episodes)
    slots, copies = SLOTS[: rng.choice((1, 1, 1, 1, 2))], rng.choice((1, 1, 2)) if needs_two else 1
    plan = replace(plan, copies=copies, slots=slots, friends=FRIENDS[: 1 + needs_two], features=features)
    if rng.random() < 0.2:
        episodes.append(rng.choice(_LOSSES))
    return replace(plan, actions=tuple(_routine(rng, plan, episodes)))


def _routine(rng: random.Random, plan: YearsPlan, episodes: Sequence[Sequence[ActionKind]]) -> list[Action]:
    """Return a plan's sequential actions: each computer's first backup, and then the interleaved episodes."""
    steps = [(-1.0, ActionKind.BACKUP, slot) for slot in plan.slots]
    begin, scheduled_share, friends = 0.0, rng.choice((0, 0, 0.5, 1)), cycle(plan.friends)
    for episode in episodes:
        slot, is_loss = rng.choice(plan.slots), episode in _LOSSES
        if is_loss:
            begin = max(steps)[0] - rng.uniform(-1, 2)
        for number, kind in enumerate(episode):
            at_a_friend = kind in {ActionKind.TURN, ActionKind.WIPE, ActionKind.REUNITE}
            at_a_friend |= kind is ActionKind.WRONG_CLOCK and rng.random() < 0.3
            if is_loss or not number or rng.random() < 0.9:
                steps.append((begin + number, kind, next(friends) if at_a_friend else slot))
        begin += rng.uniform(0, len(episode) + 1)
    actions = []
    for _, planned, place in sorted(steps):
        kind = ActionKind.NIGHT if planned is ActionKind.BACKUP and rng.random() < scheduled_share else planned
        killed_at = rng.randint(1, _ROUTINE_STEPS_MAX) if kind in EVERY_DAY and rng.random() < 0.06 else 0
        actions.append(Action(0.0, kind, place, rng.randrange(2**32), killed_at, routine=True))
    return actions


def draw_concurrent(seed: int) -> YearsPlan:
    """Generate a plan that has only concurrent actions, and no optional features."""
    rng = seeded_rng(seed, "plan of years")
    copies, slots = rng.choice((1, 1, 1, 2)), SLOTS[: rng.choice((1, 1, 2))]
    friends = FRIENDS[: copies + rng.choice((0, 1, 1))]
    backup = rng.choice((ActionKind.MIRROR, ActionKind.NIGHT))
    operations = [ActionKind.PUT, backup, *rng.sample(_OTHER_OPERATIONS, 3)]
    actions = [_action(rng, rng.uniform(0, 5), kind, rng.choice(slots)) for kind in operations[:2]]
    for _ in range(rng.randint(*_OPERATIONS)):
        actions.append(_action(rng, rng.uniform(5, SECONDS), rng.choice(operations), rng.choice(slots)))
    for kind in rng.choices(_FAULTS, k=rng.randint(0, _FAULTS_MAX)):
        places = (
            friends
            if kind in _OF_FRIENDS
            else (*slots, *friends)
            if kind in {ActionKind.OFF, ActionKind.OFFLINE}
            else slots
        )
        actions.append(Action(rng.uniform(0, SECONDS), kind, rng.choice(places), rng.randrange(2**32)))
    at = rng.uniform(5, SECONDS / 2)
    for _ in range(rng.choice((1, 1, 2))):
        loss = [*_loss(rng, at, rng.choice(slots), slots, operations)]
        actions, at = actions + loss, rng.uniform(loss[1].at, loss[-1].at + 15)
    if seed % _SEEDS_PER_THEFT == 1:
        thief = seeded_rng(seed, "plan of a theft")
        actions += _theft(thief, thief.uniform(15, at + 30), thief.choice(slots), backup)
    return YearsPlan(
        seed, copies, slots, friends, rng.random() < 0.3, tuple(sorted(actions, key=lambda action: action.at))
    )


def _action(rng: random.Random, at: float, kind: ActionKind, slot: str) -> Action:
    steps = rng.randint(1, _STEPS_MAX) if rng.random() < 0.1 else 0
    return Action(at, kind, slot, rng.randrange(2**32), steps)


def _loss(
    rng: random.Random, at: float, slot: str, slots: Sequence[str], operations: Sequence[ActionKind]
) -> Iterator[Action]:
    """Yield the loss of a computer, and what the owner does about it."""
    if rng.random() < 0.4:
        yield Action(at, rng.choice(operations), slot, rng.randrange(2**32), rng.randint(1, _STEPS_MAX), fatal=True)
    else:
        yield Action(at, ActionKind.LOSE, slot, rng.randrange(2**32))
    yield Action(at := at + rng.uniform(1, 10), ActionKind.RECOVER, slot, rng.randrange(2**32))
    at += _RECOVERY_SECONDS
    if rng.random() < 0.25:
        yield Action(at + rng.uniform(-5, 20), ActionKind.FIND, slot, rng.randrange(2**32))
    ending = rng.choice((ActionKind.REPLACE, ActionKind.REPLACE, ActionKind.REPLACE, ActionKind.REVOKE_LOST))
    for kind in (ending, ActionKind.RESTORE, operations[1]):
        at += rng.uniform(1, 5)
        if rng.random() < 0.85:
            yield _action(rng, at, kind, slot)
        # Sometimes the owner's other computer does the same at the same time.
        if kind is ending and rng.random() < 0.3:
            yield from (_action(rng, at, kind, other) for other in slots if other != slot)
        at += _RECOVERY_SECONDS * (kind is ActionKind.REPLACE)


def _theft(rng: random.Random, at: float, slot: str, backup: ActionKind) -> Iterator[Action]:
    """Yield a theft, and what the owner does about it."""
    yield _action(rng, at - rng.uniform(1, 10), rng.choice((ActionKind.PUT, ActionKind.SNAPSHOT, backup)), slot)
    yield Action(at, ActionKind.STEAL, slot, rng.randrange(2**32))
    yield Action(at := at + rng.uniform(15, 45), ActionKind.RECOVER, slot, rng.randrange(2**32))
    for kind, share in ((ActionKind.REPLACE, 0.7), (ActionKind.REWIND, 1), (ActionKind.RESTORE, 0.5), (backup, 0.5)):
        at += _RECOVERY_SECONDS + rng.uniform(1, 5)
        if rng.random() < share:
            yield (action := _action(rng, at, kind, slot))
            if kind is ActionKind.REWIND and action.steps:
                yield Action(at := at + _RECOVERY_SECONDS, kind, slot, action.seed)


def describe_years(plan: YearsPlan) -> Iterator[str]:
    """Yield lines that describe a plan's computers and options, and a line for each action."""
    friends = ", ".join(plan.friends) or "no members and no daemon"
    yield f"{', '.join(plan.slots)}; {friends}; {plan.copies} copies besides the home's"
    if plan.media:
        yield f"targets: {', '.join(plan.media)}"
    if settings := [*plan.features, *["all desks use one folder name"] * plan.one_folder]:
        yield "; ".join(settings)
    for action in plan.actions:
        when = "then" if action.routine else f"{action.at:.3f}"
        end = f", {'lost' if action.fatal else 'killed'} at step {action.steps}" * bool(action.steps)
        yield f"{when:>8} {action.place:<5} {action.kind}{f' ({action.medium})' * bool(action.medium)}{end}"
