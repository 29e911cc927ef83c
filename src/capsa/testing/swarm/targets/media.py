"""Simulated backup media: their files, their damage, and which computers have encountered that damage."""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from capsa.core.bucket.writers import WRITERS
from capsa.core.ids import NetworkId
from capsa.core.targets.layout import DESCRIPTOR, FOLDER, RESERVE, STATES, is_target_id
from capsa.stores.bucket.base import BucketError, ObjectInfo, UnreadableError
from capsa.testing.swarm.targets.plans import BUCKET, REMOTE
from capsa.testing.swarm.years.cluster import Cluster
from capsa.testing.swarm.years.plans import RareEvent
from capsa.testing.world.bucket import CutEnd, RequestFault, SimRemote, SimService
from capsa.testing.world.machines import REMOTE_PATIENCE_SECONDS
from capsa.testing.world.places import SimDrive
from capsa.testing.world.sources import seeded_rng

_UNKNOWN_REFUSAL: Final = "The server has reported an error: code 4711."
"""What some servers say when they are full."""
_SHARED_MOUNT: Final = "/media/disk"
_LAG_SECONDS: Final = (2.0, 10.0, 40.0)
"""The choices for a remote's maximum visibility delay. Runs with daemons use the shortest, to save CPU time."""


def says_full(failure: str) -> bool:
    """Whether the message of a failure is that of a full medium, in words that capsa may not know."""
    return failure.endswith(" is full.") or failure == _UNKNOWN_REFUSAL


class DamageKind(StrEnum):
    """The kinds of damage to a file."""

    ROT = "a bit flips"
    BAD_SECTOR = "a sector cannot be read"
    LOSS = "the file disappears"
    FAILED_READS = "every read fails, with an error that shows no bad sector"


@dataclass(slots=True)
class Damage:
    """Damage to one file. It lasts until the file is replaced or deleted."""

    harm: DamageKind
    name: str
    place: range
    """The bytes that are affected."""
    met_by: set[str] = field(default_factory=set)
    """The computers that have read these bytes, or have listed the folder of a file that has disappeared."""


class Medium:
    """A disk, a bucket or a remote. Damage is kept apart from the `objects`, so that a copy can leave it out."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.objects: dict[str, bytes] = {}
        self.damage = list[Damage]()
        self.wear = list[Damage]()
        """Damage that parity can correct. Every copy of the medium has it, and it must not cause any data loss."""
        self.failing = list[Damage]()
        """The files whose reads fail. They may be intact, so capsa counts their data, and a copy can read them."""
        self.hidden = set[str]()
        """The files that listings leave out without an error, although they can be read by name."""
        self.ids = set[str]()
        """The ids of all targets that were ever on this medium."""
        self.quota = float("inf")
        self.states_written = Counter[str]()
        """How many state files each computer has written. An update ends with one."""
        self.is_down = False
        """Whether all requests fail, as during an outage of a bucket's service."""
        self.unaware = set[str]()
        """The computers that have not accessed this medium since it was emptied."""
        self.service = SimService(random.Random(0))
        """The eventual consistency behaviour of this medium, if it is a remote."""
        self.writes_left = math.inf
        """The number of puts until an outage begins. An upload to a remote takes two, so it may be left truncated."""
        self.counted_names = ""
        """A text that the name of a put must contain to count against `writes_left`."""

    @property
    def is_bucket(self) -> bool:
        """Whether this medium is a bucket or a remote, which all computers reach over the network."""
        return self.name in (BUCKET, REMOTE)

    @property
    def location(self) -> str:
        """Return the bucket's address, or the mount point that only this disk uses."""
        if self.name == REMOTE:
            return f"rclone:{self.name}:backups"
        return f"s3://backups/{self.name}" if self.is_bucket else f"/media/{self.name}"

    @property
    def fingerprint(self) -> Hashable:
        """Return a value that is equal for media from which a recovery gets the same."""
        files = (item for item in self.objects.items() if item[0].split("/")[-2] not in (WRITERS, RESERVE))
        return (
            self.is_bucket,
            frozenset(files),
            tuple((one.harm, one.name, one.place) for one in self.damage + self.wear),
            frozenset(self.hidden),
        )

    def copy(self, damage: Sequence[Damage] = ()) -> Medium:
        """Return another medium with the files that this one shows now, and only this damage."""
        other = Medium(self.name)
        other.objects, other.ids = self.service.shown(self.objects), set(self.ids)
        other.damage = [Damage(one.harm, one.name, one.place) for one in damage]
        other.wear = [Damage(one.harm, one.name, one.place) for one in self.wear]
        return other

    def as_known_to(self, home: str) -> Medium:
        """Return a copy of this medium with only the damage that a computer has encountered."""
        return self.copy([one for one in self.damage if home in one.met_by])

    def is_in_network(self, network: NetworkId) -> bool:
        """Whether this medium has a target whose descriptor names a network."""
        return network.hex().encode() in self.objects.get(DESCRIPTOR, b"")

    def hides_damage_from(self, home: str) -> bool:
        """Whether this medium has damage that a computer has not encountered yet."""
        return home in self.unaware or any(home not in one.met_by for one in self.damage)


class _Attachment(SimDrive):
    """One computer's connection to a medium, which applies the medium's damage and outages to each request."""

    def __init__(self, cluster: Cluster, medium: Medium, home: str) -> None:
        super().__init__()
        self.medium = medium
        self.objects = medium.objects
        self.choose_fault = self._begin_request
        if medium.is_bucket and seeded_rng(cluster.plan.seed, "words of a full server").random() < 0.5:
            self.full_error = BucketError(_UNKNOWN_REFUSAL)
        self._coverage = cluster.coverage
        self._home = home

    def _begin_request(self, method: str, name: str) -> RequestFault | None:
        if method == "put" and self.medium.counted_names in name:
            self.medium.writes_left -= 1
            if self.medium.writes_left < 0:
                self.medium.is_down, self.medium.writes_left = True, math.inf
        if self.medium.is_down:
            return RequestFault.BUSY
        self.medium.unaware.discard(self._home)
        return None

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        self.quota = self.medium.quota
        etag = await super().put(name, pieces)
        self.medium.ids.update(filter(is_target_id, name.removeprefix(f"{FOLDER}/").split("/")[:1]))
        self._heal(name)
        self.medium.states_written[self._home] += f"/{STATES}/" in name
        return etag

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        if (found := await super().get(name, start, stop)) is None:
            return None
        data = bytearray(found[0])
        for one in self.medium.damage + self.medium.wear + self.medium.failing:
            if one.name == name and start < one.place.stop and one.place.start < stop:
                self._meet(one)
                if one.harm is DamageKind.LOSS:
                    return None
                if one.harm is DamageKind.BAD_SECTOR:
                    raise UnreadableError
                if one.harm is DamageKind.FAILED_READS:
                    raise BucketError("The target's server has reported an error: Failure.")
                data[one.place.start - start] ^= 1
        return bytes(data), found[1]

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        lost = [one for one in self.medium.damage if one.harm is DamageKind.LOSS]
        self.unlisted = {one.name for one in lost} | self.medium.hidden
        page = await super().page(folder, after)
        for one in lost:
            # A missing file can only be noticed on the last page of its folder's listing.
            if one.name.rpartition("/")[0] == folder and len(page) < self.page_size:
                self._meet(one)
        return page

    async def delete(self, name: str) -> None:
        await super().delete(name)
        self._heal(name)

    def _meet(self, damage: Damage) -> None:
        if self._home not in damage.met_by:
            damage.met_by.add(self._home)
            self._coverage.note(RareEvent.DAMAGE_MET)

    def _heal(self, name: str) -> None:
        self.medium.damage = [one for one in self.medium.damage if one.name != name]
        self.medium.wear = [one for one in self.medium.wear if one.name != name]
        self.medium.failing = [one for one in self.medium.failing if one.name != name]
        self.medium.hidden.discard(name)


class MediaSet:
    """All media of the owner. A disk is plugged into one computer at a time, and all computers reach a bucket."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.media = {name: Medium(name) for name in cluster.plan.media}
        """The media that are in use, by their names."""
        if remote := self.media.get(REMOTE):
            cluster.patience_s = REMOTE_PATIENCE_SECONDS
            remote.service = SimService(rng := seeded_rng(cluster.plan.seed, "remote of years"))
            remote.service.misbehave(_LAG_SECONDS[0] if cluster.plan.friends else rng.choice(_LAG_SECONDS))
            remote.service.draw_bandwidth(seeded_rng(cluster.plan.seed, "bandwidth of the remote"))
            remote.service.cut_end = seeded_rng(cluster.plan.seed, "cut uploads").choice(list(CutEnd))
        self.clones: dict[str, Medium] = {}
        """For each cloned disk, by name, whichever of the original and the clone is not in use."""
        self.will_be_pulled = set[str]()
        """The computers whose disks will be unplugged at one of their next requests."""

    def __iter__(self) -> Iterator[Medium]:
        return iter((*self.media.values(), *self.clones.values()))

    def with_target(self, target: str) -> list[Medium]:
        """Return the medium of the target with an id, and its clone."""
        return [one for one in self if target in one.ids]

    def plug(self, medium: Medium, home: str, *, at_shared_mount: bool = False, mount: str = "") -> str:
        """Make a medium available to a computer, and return its place there."""
        places, attachment = self._cluster.grid.places(home), _Attachment(self._cluster, medium, home)
        if medium.is_bucket:
            bucket = SimRemote(medium.service, attachment) if medium.name == REMOTE else attachment
            places.buckets.setdefault(medium.location, bucket)
            return medium.location
        self.pull(medium)
        places.plug(attachment, mount := mount or (_SHARED_MOUNT if at_shared_mount else medium.location))
        return mount

    def pull(self, medium: Medium) -> None:
        """Unplug a disk, wherever it is."""
        for places in map(self._cluster.grid.places, self._cluster.computers):
            for drive in [*places.mounted.values()]:
                if isinstance(drive, _Attachment) and drive.medium is medium:
                    places.pull(drive)

    def pull_all(self, home: str) -> bool:
        """Unplug all disks of a computer; return whether it had any."""
        places = self._cluster.grid.places(home)
        had_any, places.mounted = bool(places.mounted), {}
        places.on_request = lambda method, name: None
        self.will_be_pulled.discard(home)
        return had_any

    def is_available(self, medium: Medium, home: str) -> bool:
        """Whether a computer's requests to a medium are answered."""
        drives = self._cluster.grid.places(home).mounted.values()
        is_plugged_in = any(isinstance(one, _Attachment) and one.medium is medium for one in drives)
        return not medium.is_down and (medium.is_bucket or (is_plugged_in and home not in self.will_be_pulled))
