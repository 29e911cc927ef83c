"""The faults of media and computers in a run with targets. Each returns whether it took effect."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Iterable
from functools import partial
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.api.members.revoke import revoke
from capsa.api.targets.listing import list_targets
from capsa.api.targets.tasks import AddedTarget
from capsa.core.backup.settings import DAY
from capsa.core.bucket.objects import OBJECTS, parse_name
from capsa.core.catalog.entries import VersionEntry
from capsa.core.ids import format_id
from capsa.core.targets.layout import DESCRIPTOR, STATES
from capsa.core.targets.sidecars import PARITIES, SHARD_SIZE
from capsa.stores.bucket.lag import ABSENCE_SECONDS
from capsa.stores.targets.directory import UNFINISHED
from capsa.testing.swarm.targets.media import Damage, DamageKind, MediaSet, Medium
from capsa.testing.swarm.targets.owner import Owner
from capsa.testing.swarm.targets.plans import REMOTE
from capsa.testing.swarm.targets.recoveries import Recoveries
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import QUICK, Cluster, Command
from capsa.testing.swarm.years.plans import ActionKind, RareEvent
from capsa.testing.world.bucket import CutEnd
from capsa.testing.world.targets import parity_file_of

_REQUESTS_MAX: Final = 60
_WRITES_MAX: Final = 12
_SECTOR_SIZE: Final = 32
"""The size of a simulated bad sector. It is unrealistically small, to fit into the summary of a small segment."""
_NOTICED_SECONDS: Final = 2 * QUICK.repair_after
"""The time after which members no longer count the copies on a lost computer."""


class FaultInjector:
    """Damages, fills, clones and empties media; loses computers and friends."""

    def __init__(self, cluster: Cluster, shelf: MediaSet, recoveries: Recoveries, owner: Owner) -> None:
        self._cluster = cluster
        self._shelf = shelf
        self._recoveries = recoveries
        self._owner = owner
        self._strays = set[str]()
        self.blocks_of_friends: dict[str, set[bytes]] = {}
        """The blocks of each friend's own files."""
        self.has_harmed = False
        """Whether a medium has lost data: by damage, by being emptied, or by being replaced with an older clone."""

    def end_all(self) -> None:
        """End the faults that can end. Damage stays, and of a disk and its clone only the one in use is kept.

        Reads keep failing if the owner's computer can write the file's data again.
        """
        for medium in self._shelf:
            self._shelf.pull(medium)
            medium.quota, medium.is_down = float("inf"), False
            medium.writes_left, medium.service.fault_share = float("inf"), 0.0
            medium.service.deny((), 0.0)
            if lasting := [one for one in medium.failing if self._can_be_rewritten(medium, one.name)]:
                self.has_harmed = True
                medium.damage += lasting
            medium.failing, medium.hidden = [], set()
            for name in self._strays:
                medium.objects.pop(name, None)
        for home in self._cluster.in_use:
            self._shelf.pull_all(home)
        self._shelf.clones.clear()

    def _can_be_rewritten(self, medium: Medium, name: str) -> bool:
        """Whether the owner has had only one computer, which has all blocks of a file, also those in the bin."""
        cluster = self._cluster
        home, *others = (one for one in cluster.computers if one not in self._recoveries.computers)
        blocks = cluster.disk_records.in_objects({name: medium.objects.get(name, b"")})
        return not others and cluster.data_of(home).blocks.issuperset(blocks)

    # --- absence

    async def pull(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Unplug all disks of a computer."""
        return self._shelf.pull_all(how.home)

    async def unplug(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Unplug all disks of a computer at one of its next requests to them, or let a remote fail at a write."""
        if medium.name == REMOTE:
            medium.writes_left = rng.randrange(_WRITES_MAX)
            if medium.service.cut_end is not CutEnd.READABLE:
                # A random write is seldom the second half of an upload that nothing repeats.
                medium.writes_left, medium.counted_names = 1, f"/{rng.choice((OBJECTS, OBJECTS, STATES))}/"
            return True
        places, left = self._cluster.grid.places(how.home), rng.randrange(_REQUESTS_MAX)

        def count(method: str, name: str) -> None:
            nonlocal left
            if (left := left - 1) < 0:
                self._shelf.pull_all(how.home)

        places.on_request = count
        self._shelf.will_be_pulled.add(how.home)
        return bool(places.mounted)

    async def toggle_outage(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Let a bucket's service fail all requests, or answer them again."""
        medium.is_down = not medium.is_down
        return True

    async def deny(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Hide some segments and states on a remote, so briefly that capsa must not count them as lost."""
        names = {name for name in (*_names_in(medium, OBJECTS), *_names_in(medium, STATES)) if rng.random() < 0.7}
        medium.service.deny(names, rng.uniform(0, ABSENCE_SECONDS))
        return bool(names)

    async def pass_days(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Advance the clocks until the targets' bins have expired, or sometimes until the targets are overdue."""
        self._cluster.sleep(rng.choice((2, 2, 20)) * DAY)
        return True

    # --- space

    async def fill(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Leave little free space on a medium."""
        medium.quota = sum(map(len, medium.objects.values())) + rng.choice((0, 3000, 15_000, 40_000))
        return True

    async def enlarge(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Give a medium enough space again."""
        was_limited, medium.quota = medium.quota < float("inf"), float("inf")
        return was_limited

    # --- damage

    async def empty(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Delete all objects of a bucket, as a lifecycle rule does."""
        had_any = bool(medium.objects)
        self.has_harmed = True
        medium.objects.clear()
        medium.damage, medium.unaware = [], set(self._cluster.in_use)
        return had_any

    async def add_stray(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Add a bogus state file to a target, either with the highest possible number or with an unknown prefix."""
        if not (states := _names_in(medium, STATES)):
            return False
        folder, _, name = rng.choice(states).rpartition("/")
        prefix, _, time = name.split("-")
        prefix, number = rng.choice(((prefix, 10**10 - 1), (prefix, 10**10 - 1), (rng.randbytes(8).hex(), 1)))
        self._strays.add(stray := f"{folder}/{prefix}-{number:010}-{time}")
        medium.objects[stray] = rng.randbytes(100)
        return True

    async def damage(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Damage the descriptor, a state, a segment or its summary; check what that alone costs a recovery.

        The file's parity is ruined, too, so that it cannot correct the damage.
        """
        segments, states = _names_in(medium, OBJECTS), [*set(_names_in(medium, STATES)) - self._strays]
        if not segments or not states:
            return False
        harm, block = rng.choice((DamageKind.ROT, DamageKind.BAD_SECTOR)), b""
        what = rng.choice(("descriptor", "state", "summary", "segment", "content", "content", "content"))
        if what == "descriptor":
            name, start = DESCRIPTOR, 40
        elif what == "state":
            name, start = max(states), 40
        elif what == "summary":
            name = rng.choice(segments)
            parsed = parse_name("/".join(name.split("/")[-2:]))
            assert parsed is not None
            start = parsed.segment_size
        elif what == "segment":
            name, start, harm = rng.choice(segments), 0, DamageKind.LOSS
        elif blocks := await self._content_blocks(medium, segments):
            name, block = rng.choice(blocks)
            start = (
                medium.objects[name].index(payload := self._cluster.disk_records.payloads[block]) + len(payload) // 2
            )
        else:
            return False
        if any(one.name == name for one in medium.damage + medium.wear) or name not in medium.objects:
            return False
        size = {DamageKind.ROT: 1, DamageKind.BAD_SECTOR: _SECTOR_SIZE, DamageKind.LOSS: len(medium.objects[name])}[
            harm
        ]
        self.has_harmed = True
        medium.damage.append(damage := Damage(harm, name, range(start, start + size)))
        self._cluster.log(f"  {what} {name.rpartition('/')[2][:28]}: {harm}")
        if harm is not DamageKind.LOSS:
            # With checksums, capsa reads whole real sectors, and the summary's first one also has the last records.
            is_shared_sector = what == "summary" and harm is DamageKind.BAD_SECTOR
            _ruin_parity(medium, name, rng, may_keep_checksums=not is_shared_sector)
            await self._check_salvage(medium, damage, block, is_state=what == "state")
        return True

    async def fail_reads(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Let every read of a segment or of the newest state fail; check that a recovery admits what that costs."""
        segments, states = _names_in(medium, OBJECTS), [*set(_names_in(medium, STATES)) - self._strays]
        if not segments or not states:
            return False
        name = rng.choice((max(states), rng.choice(segments), max(segments, key=lambda one: len(medium.objects[one]))))
        self._cluster.log(f"  {name.rpartition('/')[2][:28]}")
        damage = Damage(DamageKind.FAILED_READS, name, range(len(medium.objects[name])))
        medium.failing.append(damage)
        await self._check_admits_gaps(medium.copy(), medium.copy([damage]), f"reads of {name} fail")
        return True

    async def hide(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Leave some or all segments and states out of listings; check that a recovery admits missing segments.

        A new computer cannot know of a hidden state, so its listing of the states is complete.
        """
        share = rng.choice((0.3, 0.7, 1.0))
        segments = {name for name in _names_in(medium, OBJECTS) if rng.random() < share}
        states = {name for name in _names_in(medium, STATES) if rng.random() < share}
        # The spare copy of an unreadable state is used only if the listing confirms its size, so both faults together
        # are real damage.
        if self._cluster.plan.has(ActionKind.WEAR):
            states.clear()
        medium.hidden = segments | rng.choice((states, set()))
        self._cluster.log(f"  {len(segments)} segments and {len(medium.hidden - segments)} states")
        intact, sick = medium.copy(), medium.copy()
        sick.hidden = segments
        await self._check_admits_gaps(intact, sick, "segments are not listed")
        return bool(medium.hidden)

    async def _check_admits_gaps(self, intact: Medium, sick: Medium, fault: str) -> None:
        """Check that a recovery from a faulty copy of a medium gets everything, or says that it is incomplete."""
        before, after = await self._recoveries.of(intact), await self._recoveries.of(sick)
        has_all = after.files.keys() >= before.files.keys() and after.snapshots.keys() >= before.snapshots.keys()
        if after.is_complete and not has_all:
            violated(Invariant.RECOVERY_SALVAGES, f"while {fault}, a recovery lacks data, and reports success")

    async def wear(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Damage as many sectors of some segments and states as parity can correct; check that nothing is lost."""
        damaged = {one.name for one in medium.damage + medium.wear}
        files = (name for folder in (OBJECTS, STATES) for name in _names_in(medium, folder) if name not in damaged)
        if not (names := [name for name in files if parity_file_of(name) in medium.objects and rng.random() < 0.7]):
            return False
        intact = medium.copy()
        for name in names:
            for offset in rng.sample(range(len(medium.objects[name])), rng.randint(1, PARITIES)):
                start = offset - offset % SHARD_SIZE
                bad_sector = Damage(DamageKind.BAD_SECTOR, name, range(start, start + SHARD_SIZE))
                medium.wear.append(rng.choice((bad_sector, Damage(DamageKind.ROT, name, range(offset, offset + 1)))))
        # Both copies are made first, because a running node may change the medium during the recoveries.
        worn = medium.copy()
        before, after = await self._recoveries.of(intact), await self._recoveries.of(worn)
        if after != before:
            result = after.failure or f"gets {len(after.files)} of {len(before.files)} files, or is incomplete"
            violated(Invariant.RECOVERY_SALVAGES, f"after damage that parity can correct, a recovery {result}")
        self._cluster.coverage.note(RareEvent.CORRECTED)
        return True

    async def _content_blocks(self, medium: Medium, segments: Iterable[str]) -> list[tuple[str, bytes]]:
        """Return the large blocks of files in some segments, each with the name of its segment."""
        disk_records, content = self._cluster.disk_records, await self._recoveries.content_blocks(medium)
        found = ((name, block) for name in segments for block in disk_records.in_objects({name: medium.objects[name]}))
        return sorted(one for one in found if one[1] in content)

    async def _check_salvage(self, medium: Medium, damage: Damage, block: bytes, *, is_state: bool) -> None:
        """Check that a recovery gets all files that do not need the damaged block.

        Without the newest state, it may fall back to an earlier one, but must then say that it is incomplete.
        """
        before, after = await self._recoveries.of(medium.copy()), await self._recoveries.of(medium.copy([damage]))
        if before.failure:
            return
        self._cluster.disk_records.in_objects(medium.objects)

        def is_spared(version: VersionEntry) -> bool:
            return block not in self._cluster.oracle.blocks_of(version)

        missing = sorted(file[0] for file, one in before.files.items() if file not in after.files and is_spared(one))
        spared = (one for one, files in before.snapshots.items() if all(map(is_spared, files.values())))
        missing += [f"snapshot {one[:8]}" for one in spared if one not in after.snapshots]
        if is_state and after.failure:
            prefix = damage.name.split("-")[-3].rpartition("/")[2]
            if sum(f"/{prefix}-" in one and one not in self._strays for one in _names_in(medium, STATES)) < 2:
                # Without an earlier state file to fall back to, the recovery is allowed to fail.
                return
        elif is_state and not after.is_complete:
            missing = []
        if missing:
            result = f"fails: {after.failure}" if after.failure else f"lacks {', '.join(missing)}"
            violated(Invariant.RECOVERY_SALVAGES, f"after '{damage.harm}' in {damage.name}, a recovery {result}")
        self._cluster.coverage.note(RareEvent.SALVAGED)

    # --- clones

    async def clone(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Copy a disk's files to another disk."""
        if not medium.objects or medium.name in self._shelf.clones:
            return False
        self._shelf.clones[medium.name] = medium.copy()
        return True

    async def use_clone(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Replace a disk with its clone, or add the clone as a second target and check that the original stays one."""
        cluster, shelf = self._cluster, self._shelf
        if (clone := shelf.clones.get(medium.name)) is None:
            return False
        if rng.random() < 0.4:
            self.has_harmed = True
            shelf.pull(medium)
            shelf.media[medium.name], shelf.clones[medium.name] = clone, medium
            return await self._owner.swap(how, clone, rng)
        if not isinstance(
            await self._owner.add_target(how.home, shelf.plug(medium, how.home), medium.name), AddedTarget
        ):
            return False
        place, name = shelf.plug(clone, how.home, mount="/media/clone"), rng.choice(("", "clone"))
        added = await self._owner.add_target(how.home, place, name)
        listed = await cluster.command(Command(how.home), list_targets)
        shelf.pull(clone)
        if isinstance(listed, list) and (medium.name, medium.location) not in {(t.name, t.location) for t in listed}:
            violated(Invariant.TARGETS_KEPT, f"{how.home} added a clone, and no longer lists {medium.name}")
        if not isinstance(added, AddedTarget):
            cluster.coverage.note(RareEvent.CLONE_REFUSED)
        return True

    # --- computers

    async def lose(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Lose a computer, but not its disks."""
        await self.lose_computer(how.home)
        return True

    async def lose_computer(self, home: str) -> None:
        """Unplug a computer's disks, and lose it."""
        self._shelf.pull_all(home)
        await self._lose(home)

    def unrevoked(self) -> list[str]:
        """Return the lost computers, also of friends, that were in use and that the owner has not revoked."""
        cluster = self._cluster
        return sorted(cluster.lost - cluster.revoked - cluster.recovering - self._recoveries.computers)

    @property
    def has_only_one_computer(self) -> bool:
        """Whether the owner has never had a second computer."""
        return len(set(self._cluster.computers) - self._recoveries.computers) == 1

    async def lose_friend(self, how: Command, medium: Medium, rng: random.Random) -> bool:
        """Lose the computer of the only friend, and revoke that friend. A founder cannot be revoked."""
        if not (friends := self._cluster.friends) or self._cluster.has_moved:
            return False
        await self._lose(friends[0])
        await self.revoke(how.home, friends[0])
        return True

    async def revoke(self, home: str, lost: str) -> None:
        """Revoke a lost computer of the owner, or the friend whose computer is lost."""
        cluster = self._cluster
        subject = cluster.node(lost) if lost in cluster.computers else cluster.grid.members[lost].keys.owner
        await cluster.command(Command(home), partial(_revoke, name=format_id(subject)))
        cluster.revoked.add(lost)

    async def _lose(self, home: str) -> None:
        self._cluster.lost.add(home)
        await self._cluster.cut_power(home)
        if self._cluster.is_among_friends:
            await asyncio.sleep(_NOTICED_SECONDS)


async def _revoke(connection: CommandContext, name: str) -> object:
    return await revoke(connection, name)


def _ruin_parity(medium: Medium, name: str, rng: random.Random, *, may_keep_checksums: bool) -> None:
    """Delete a file's parity, if it has any, or overwrite all of that parity but the checksums."""
    if name == DESCRIPTOR or (parity := medium.objects.pop(parity_file_of(name), None)) is None:
        return
    if rng.random() < 0.5 and may_keep_checksums:
        index = parity[:SHARD_SIZE] if f"/{OBJECTS}/" in name else b""
        medium.objects[parity_file_of(name)] = index + rng.randbytes(len(parity) - 2 * len(index)) + index


def _names_in(medium: Medium, folder: str) -> list[str]:
    """Return the names of a medium's completely written files whose parent folder has the given name."""
    return sorted(name for name in medium.objects if name.split("/")[-2] == folder and not name.endswith(UNFINISHED))
