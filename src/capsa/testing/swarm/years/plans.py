"""Generate the plan of the years workload from a seed: the owner's actions, and the faults of the computers.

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

from capsa.testing.world.sources import dice

DESKS: Final = ("home", "work")
"""The slots for the owner's computers. The slot `home` holds the computer `home1`, and after its loss `home2`."""
FRIENDS: Final = ("ben", "cat", "dan", "eve", "fay", "gus", "hal", "ida", "joe")
SECONDS: Final = 70.0
"""The simulated time during which concurrent actions start. Losses of computers and recoveries may come later."""
_DEEDS: Final = (2, 5)
_TROUBLES_MAX: Final = 3
_SEEDS_PER_THEFT: Final = 6
_SEEDS_PER_TARGET: Final = 4
_REMOTE_CYCLE: Final = 17
_WITH_REMOTE: Final = frozenset({2, 5, 7, 16})
"""The values of `seed % _REMOTE_CYCLE` for which one target is an eventually consistent remote."""
_CONCURRENT_SHARE: Final = 0.2
_ROUTINE_STEPS_MAX: Final = 150
_STEPS_MAX: Final = 60
_RECOVERY_SECONDS: Final = 6.0
"""The time that a plan allows for a command that queries all members, and so waits for the lost computer."""


class Does(StrEnum):
    """The kinds of actions and faults in the years workload."""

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
    ENLARGE = "a target has space again"
    CLONE = "clone a disk"
    USE_CLONE = "plug in the clone"
    EMPTY = "a bucket is emptied"
    OUTAGE = "a bucket's service fails or returns"
    DENY = "a remote denies having some files for a moment"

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


class Seen(StrEnum):
    """The rare events that a long campaign of the years workload must reach."""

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


MUST_HAPPEN: Final = (*Does, *Seen)
EVERY_DAY: Final = tuple(Does)[: tuple(Does).index(Does.LOSE)]
_OTHER_DEEDS: Final = EVERY_DAY[EVERY_DAY.index(Does.REMOVE) : EVERY_DAY.index(Does.BACKUP)]
_UPKEEP: Final = (Does.BACKUP, Does.APPLY_RULES, Does.COMPACT, Does.REPAIR)
_OF_FRIENDS: Final = (Does.FULL, Does.WIPE, Does.VANISH, Does.LEAVE, Does.EVICT)
_TROUBLES: Final = tuple(Does)[tuple(Does).index(Does.OFF) :]

_FEATURE_SHARES: Final = {
    Feature.KEEP_LAST: 0.25,
    Feature.KEEP_DAILY: 0.45,
    Feature.NO_LOCAL_COPY: 0.3,
    Feature.BUCKET: 0.15,
    Feature.OLD_FILES: 0.8,
    Feature.PACKED_FILES: 0.85,
}
_NO_ALLOWANCE_SHARE: Final = 0.25
_EPISODES: Final = (
    (Does.NO_SPACE, Does.BACKUP, Does.BACKUP, Does.DAYS, Does.SPACE),
    (Does.BACKUP, Does.NO_SPACE, Does.BACKUP, Does.APPLY_RULES, Does.COMPACT),
    (Does.BACKUP, Does.ROT, Does.RESTORE_ALL, Does.BACKUP_AGAIN),
    (Does.ROT, Does.BACKUP, Does.REPAIR),
    (Does.TAKE_IMAGE, Does.BACKUP, Does.ISOLATE, Does.OLD_IMAGE, Does.BACKUP, Does.REUNITE, Does.APPLY_RULES),
    (Does.TAKE_IMAGE, Does.BACKUP, Does.DAYS, Does.OLD_IMAGE, Does.REPAIR),
    (Does.TURN, Does.BACKUP, Does.TURN, Does.BACKUP, Does.REPAIR, Does.REUNITE),
    (Does.WRONG_CLOCK, Does.BACKUP, Does.RIGHT_CLOCKS, Does.APPLY_RULES),
    (Does.BACKUP, Does.BACKUP, Does.APPLY_RULES, Does.COMPACT, Does.DAYS),
    (Does.FORGET, Does.BACKUP, Does.APPLY_RULES, Does.COMPACT, Does.RESTORE_ALL),
    (Does.COPIES, Does.BACKUP_AGAIN),
    (Does.S3, Does.SNAPSHOT, Does.S3),
    (Does.PUT, Does.OFFLOAD, Does.WIPE, Does.BACKUP_AGAIN),
)
"""Short scenarios, each a sequence of related actions. A plan interleaves a few of them, and omits some actions."""
_TARGET_EPISODES: Final = (
    (Does.PLUG, Does.SYNC),
    (Does.PLUG,),
    (Does.SYNC,),
    (Does.UNPLUG,),
    (Does.PLUG, Does.UNPLUG, Does.SYNC),
    (),
    (),
)
"""Sequences of actions with the backup drive. A random sequence is inserted after each ordinary action."""
_COLLECTION: Final = (Does.PLUG, Does.APPLY_RULES, *(Does.DAYS, Does.SYNC) * 3)
"""A sequence of actions that lets a target's bin expire, so that its garbage is collected."""
_LOSSES: Final = (
    (Does.BACKUP_AGAIN, Does.RESTORE_ELSEWHERE, Does.REPLACE, Does.RESTORE),
    (Does.LOSE, Does.REUNITE, Does.RECOVER, Does.REPLACE, Does.RESTORE, Does.BACKUP),
)


class Act(Struct, frozen=True):
    """One planned action or fault of the years workload."""

    at: float
    """The start time of a concurrent action, in seconds after the sequential phase has ended."""
    does: Does
    place: str
    """Where the action happens: the slot of one of the owner's computers, or a friend's name."""
    chance: int
    """The random seed for the action's details."""
    steps: int = 0
    """The number of messages to or from its node at which the command is killed; 0 to let it finish."""
    fatal: bool = False
    """Whether the whole computer is lost at the moment at which the command is killed."""
    routine: bool = False
    """Whether the action is in the sequential phase, where it starts when the previous action has ended."""
    medium: str = ""
    """The name of the disk or bucket that the action concerns, if the plan has backup media."""


class YearsPlan(Struct, frozen=True):
    """The computers, options and actions of one run of the years workload."""

    seed: int
    copies: int
    """The number of remote copies of each file."""
    desks: tuple[str, ...]
    friends: tuple[str, ...]
    one_folder: bool
    """Whether all of the owner's computers back up their folders under the same stored path."""
    acts: tuple[Act, ...]
    features: tuple[Feature, ...] = ()
    media: tuple[str, ...] = ()
    """The names of the owner's disks and buckets. A plan that has any is run by `capsa.testing.swarm.targets`."""

    @property
    def is_concurrent(self) -> bool:
        """Whether concurrent actions follow the sequential phase."""
        return not all(act.routine for act in self.acts)

    def has(self, *kinds: Does) -> bool:
        """Whether the plan includes all of the given kinds of actions."""
        return set(kinds) <= {act.does for act in self.acts}


def draw_years(seed: int) -> YearsPlan:
    """Generate a plan in which other members hold the copies. Every fourth seed also gets a backup drive."""
    plan = draw_without_target(seed)
    return _with_target(plan) if seed % _SEEDS_PER_TARGET == _SEEDS_PER_TARGET - 1 else plan


def has_remote(seed: int) -> bool:
    """Whether a seed's run uses an eventually consistent remote, if it has any target."""
    return seed % _REMOTE_CYCLE in _WITH_REMOTE


def _with_target(plan: YearsPlan) -> YearsPlan:
    """Add actions with a backup drive to a plan. A separate random stream keeps the other actions unchanged."""
    chance, acts = dice(plan.seed, "target of years"), list[Act]()
    for number, act in enumerate(plan.acts):
        acts.append(act)
        desk = act.place if act.place in plan.desks else chance.choice(plan.desks)
        kinds = chance.choice(_TARGET_EPISODES) if number else _TARGET_EPISODES[0]
        for later, does in enumerate(kinds, 1):
            at = 0.0 if act.routine else act.at + later
            acts.append(replace(_act(chance, at, does, desk), routine=act.routine))
    if not plan.is_concurrent and chance.random() < 0.5:
        desk = chance.choice(plan.desks)
        acts += [Act(0.0, does, desk, chance.randrange(2**32), routine=True) for does in _COLLECTION]
    acts.sort(key=lambda act: (not act.routine, act.at))
    features = (Feature.TARGET, Feature.REMOTE) if has_remote(plan.seed) else (Feature.TARGET,)
    return replace(plan, acts=tuple(acts), features=(*plan.features, *features))


def draw_without_target(seed: int) -> YearsPlan:
    """Generate a seed's plan, without any actions that use a backup target."""
    chance, plan = dice(seed, "routine of years"), draw_concurrent(seed)
    features = tuple(feature for feature, share in _FEATURE_SHARES.items() if chance.random() < share)
    if dice(seed, "allowance of years").random() < _NO_ALLOWANCE_SHARE:
        features += (Feature.NO_ALLOWANCE,)
    if chance.random() < _CONCURRENT_SHARE:
        # Recovery from a theft depends on the holders' clocks.
        episode = chance.choice([one for one in _EPISODES if Does.WRONG_CLOCK not in one or not plan.has(Does.STEAL)])
        routine = _routine(chance, plan, [episode]) if chance.random() < 0.2 else []
        kinds = chance.sample(_UPKEEP, chance.randint(0, 2))
        upkeep = [_act(chance, chance.choice(plan.acts).at, does, chance.choice(plan.desks)) for does in kinds]
        acts = sorted((*plan.acts, *upkeep), key=lambda act: act.at)
        return replace(plan, features=features, acts=(*routine, *acts))
    episodes: list[Sequence[Does]] = [*chance.sample(_EPISODES, chance.choice((1, 2, 2, 3)))]
    if any(Does.COMPACT in one and Does.NO_SPACE not in one for one in episodes):  # else most packs stay half in use
        features = tuple(dict.fromkeys((*features, Feature.PACKED_FILES, Feature.SPARSE_PACKS)))
    needs_two = any(Does.TURN in one or Does.COPIES in one for one in episodes)
    desks, copies = DESKS[: chance.choice((1, 1, 1, 1, 2))], chance.choice((1, 1, 2)) if needs_two else 1
    plan = replace(plan, copies=copies, desks=desks, friends=FRIENDS[: 1 + needs_two], features=features)
    if chance.random() < 0.2:
        episodes.append(chance.choice(_LOSSES))
    return replace(plan, acts=tuple(_routine(chance, plan, episodes)))


def _routine(chance: random.Random, plan: YearsPlan, episodes: Sequence[Sequence[Does]]) -> list[Act]:
    """Return a plan's sequential actions: each computer's first backup, and then the interleaved episodes."""
    steps = [(-1.0, Does.BACKUP, desk) for desk in plan.desks]
    begin, scheduled_share, friends = 0.0, chance.choice((0, 0, 0.5, 1)), cycle(plan.friends)
    for episode in episodes:
        desk, is_loss = chance.choice(plan.desks), episode in _LOSSES
        if is_loss:
            begin = max(steps)[0] - chance.uniform(-1, 2)
        for number, does in enumerate(episode):
            at_a_friend = does in {Does.TURN, Does.WIPE, Does.REUNITE}
            at_a_friend |= does is Does.WRONG_CLOCK and chance.random() < 0.3
            if is_loss or not number or chance.random() < 0.9:
                steps.append((begin + number, does, next(friends) if at_a_friend else desk))
        begin += chance.uniform(0, len(episode) + 1)
    acts = []
    for _, planned, place in sorted(steps):
        does = Does.NIGHT if planned is Does.BACKUP and chance.random() < scheduled_share else planned
        killed_at = chance.randint(1, _ROUTINE_STEPS_MAX) if does in EVERY_DAY and chance.random() < 0.06 else 0
        acts.append(Act(0.0, does, place, chance.randrange(2**32), killed_at, routine=True))
    return acts


def draw_concurrent(seed: int) -> YearsPlan:
    """Generate a plan that has only concurrent actions, and no optional features."""
    chance = dice(seed, "plan of years")
    copies, desks = chance.choice((1, 1, 1, 2)), DESKS[: chance.choice((1, 1, 2))]
    friends = FRIENDS[: copies + chance.choice((0, 1, 1))]
    backup = chance.choice((Does.MIRROR, Does.NIGHT))
    deeds = [Does.PUT, backup, *chance.sample(_OTHER_DEEDS, 3)]
    acts = [_act(chance, chance.uniform(0, 5), does, chance.choice(desks)) for does in deeds[:2]]
    for _ in range(chance.randint(*_DEEDS)):
        acts.append(_act(chance, chance.uniform(5, SECONDS), chance.choice(deeds), chance.choice(desks)))
    for does in chance.choices(_TROUBLES, k=chance.randint(0, _TROUBLES_MAX)):
        places = friends if does in _OF_FRIENDS else (*desks, *friends) if does in {Does.OFF, Does.OFFLINE} else desks
        acts.append(Act(chance.uniform(0, SECONDS), does, chance.choice(places), chance.randrange(2**32)))
    at = chance.uniform(5, SECONDS / 2)
    for _ in range(chance.choice((1, 1, 2))):
        loss = [*_loss(chance, at, chance.choice(desks), desks, deeds)]
        acts, at = acts + loss, chance.uniform(loss[1].at, loss[-1].at + 15)
    if seed % _SEEDS_PER_THEFT == 1:
        thief = dice(seed, "plan of a theft")
        acts += _theft(thief, thief.uniform(15, at + 30), thief.choice(desks), backup)
    return YearsPlan(seed, copies, desks, friends, chance.random() < 0.3, tuple(sorted(acts, key=lambda act: act.at)))


def _act(chance: random.Random, at: float, does: Does, desk: str) -> Act:
    steps = chance.randint(1, _STEPS_MAX) if chance.random() < 0.1 else 0
    return Act(at, does, desk, chance.randrange(2**32), steps)


def _loss(chance: random.Random, at: float, desk: str, desks: Sequence[str], deeds: Sequence[Does]) -> Iterator[Act]:
    """Yield the loss of a computer, and what the owner does about it."""
    if chance.random() < 0.4:
        yield Act(at, chance.choice(deeds), desk, chance.randrange(2**32), chance.randint(1, _STEPS_MAX), fatal=True)
    else:
        yield Act(at, Does.LOSE, desk, chance.randrange(2**32))
    yield Act(at := at + chance.uniform(1, 10), Does.RECOVER, desk, chance.randrange(2**32))
    at += _RECOVERY_SECONDS
    if chance.random() < 0.25:
        yield Act(at + chance.uniform(-5, 20), Does.FIND, desk, chance.randrange(2**32))
    ending = chance.choice((Does.REPLACE, Does.REPLACE, Does.REPLACE, Does.REVOKE_LOST))
    for does in (ending, Does.RESTORE, deeds[1]):
        at += chance.uniform(1, 5)
        if chance.random() < 0.85:
            yield _act(chance, at, does, desk)
        if does is ending and chance.random() < 0.3:  # the other computer does the same, at the same time
            yield from (_act(chance, at, does, other) for other in desks if other != desk)
        at += _RECOVERY_SECONDS * (does is Does.REPLACE)


def _theft(chance: random.Random, at: float, desk: str, backup: Does) -> Iterator[Act]:
    """Yield a theft, and what the owner does about it."""
    yield _act(chance, at - chance.uniform(1, 10), chance.choice((Does.PUT, Does.SNAPSHOT, backup)), desk)
    yield Act(at, Does.STEAL, desk, chance.randrange(2**32))
    yield Act(at := at + chance.uniform(15, 45), Does.RECOVER, desk, chance.randrange(2**32))
    for does, share in ((Does.REPLACE, 0.7), (Does.REWIND, 1), (Does.RESTORE, 0.5), (backup, 0.5)):
        at += _RECOVERY_SECONDS + chance.uniform(1, 5)
        if chance.random() < share:
            yield (act := _act(chance, at, does, desk))
            if does is Does.REWIND and act.steps:
                yield Act(at := at + _RECOVERY_SECONDS, does, desk, act.chance)


def describe_years(plan: YearsPlan) -> Iterator[str]:
    """Yield lines that describe a plan's computers and options, and a line for each action."""
    friends = ", ".join(plan.friends) or "no members and no daemon"
    yield f"{', '.join(plan.desks)}; {friends}; {plan.copies} copies besides the home's"
    if plan.media:
        yield f"targets: {', '.join(plan.media)}"
    if settings := [*plan.features, *["all desks use one folder name"] * plan.one_folder]:
        yield "; ".join(settings)
    for act in plan.acts:
        when = "then" if act.routine else f"{act.at:.3f}"
        end = f", {'lost' if act.fatal else 'killed'} at step {act.steps}" * bool(act.steps)
        yield f"{when:>8} {act.place:<5} {act.does}{f' ({act.medium})' * bool(act.medium)}{end}"
