"""Intervals and limits of a node, in one place, so that tests and the simulated world can shorten them."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, field

from msgspec import Struct

from capsa.core.batches import BATCH_RATE
from capsa.core.bucket.budget import Budget
from capsa.core.control.claims import BIN_SECONDS
from capsa.core.copies.offload import PAGE_BLOCK_SIZE_MAX
from capsa.core.copies.uplink import PERIOD_SIZE
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.keys import DeviceKey
from capsa.core.pause import PauseRules
from capsa.core.store.former_members import KEPT_SECONDS
from capsa.core.store.scrub import PERIOD_SECONDS
from capsa.stores.compaction import CARE_RATE
from capsa.stores.log import SEGMENT_SIZE
from capsa.stores.preallocation import PREALLOCATION

REPAIR_AFTER_SECONDS = 12 * 3600.0
REPAIR_PERCENT = 20
RELAY = 32
"""Connections between others that a node passes on at once, unless its operator says otherwise."""


class Timing(Struct, frozen=True):
    """Seconds."""

    tick: float = 0.5
    """Between looks at the membership table."""
    sync: float = 5.0
    """Between exchanges of peer lists with a random connected peer."""
    dial_retry: float = 1.0
    """Before an address that did not answer is tried again; doubles up to `dial_retry_max`."""
    dial_retry_max: float = 30.0
    replicate: float = 10.0
    """Between attempts to make missing copies and to hand on releases, when no event brings one about."""
    cheaper: float = 60.0
    """Before a node on a costly route is tried at cheaper addresses of its own; doubles up to `cheaper_max`."""
    cheaper_max: float = 3600.0
    transfer: float = 30.0
    """For one request that carries blocks."""
    ask: float = 10.0
    """For one small request."""
    hedge: float = 2.0
    """Before a holder that stays silent is joined by the next."""
    announce: float = 60.0
    """Between looks at whether this node's record is still true."""
    pending: float = 7 * 24 * 3600.0
    """After which a put that was never finished is released."""
    collect: float = 3600.0
    """Between looks at what nothing keeps any more."""
    bin: float = BIN_SECONDS
    """How long that lies in the bin before it is discarded."""
    former: float = KEPT_SECONDS
    """How long the claims of an owner who is no longer a member are kept."""
    scrub: float = PERIOD_SECONDS
    """Within which every block is read again."""
    repair_after: float = REPAIR_AFTER_SECONDS
    """After which the copies on a node that does not answer count no more, and are made on others."""
    confirm: float = 3600.0
    """Between questions to each holder whether it still has this home's blocks, when nothing else brings one about."""
    confirm_returned: float = 30.0
    """Between such questions to one that comes and goes."""
    mend: float = 60.0
    """Between looks at what is damaged, when no event brings one about."""
    probe: float = 15.0
    """Between looks at the battery, and at whether the connection is metered."""

    @property
    def bin_days(self) -> int:
        return math.ceil(self.bin / 86400)


@dataclass(frozen=True, slots=True, repr=False)
class NodeConfig:
    """What one node is told at start. `serving` is false for a command that runs without `up`."""

    network: NetworkId
    secret: bytes
    device: DeviceKey
    owner: OwnerId
    name: str = ""
    listen: tuple[str, ...] = ()
    hosts: Callable[[], tuple[str, ...]] = lambda: ("127.0.0.1",)
    """Returns what to tell others now where an address to listen on names all interfaces."""
    advertise: tuple[str, ...] | None = None
    """What to tell others in place of all addresses listened on: a router's port, a public name; empty for none."""
    router: str | None = None
    """The identity of the router that may forward the port, empty if there was none to allow; None asks no router."""
    public_host: str = ""
    """A name that follows the router's address (dynamic DNS), to tell others besides the addresses."""
    bootstrap: tuple[str, ...] = ()
    """Addresses of members: those given now, and those that the home was made with."""
    named: tuple[str, ...] = ()
    """Those of them that were given now: they are dialled even while others are connected."""
    capacity: int = 0
    """At the start; `Storage.capacity` is the present one."""
    owner_limit: int | str | None = None
    """Most bytes kept for one other owner, or a share as `parse_limit` returns it; None for a fair share."""
    zone: str = ""
    relay: int = 0
    """Most connections between others that this node passes on at once."""
    version: str = ""
    """The build of capsa that runs, for its owner."""
    serving: bool = True
    read_only: bool = False
    """Whether commands that would change something are refused: the home's disk cannot be written."""
    control: str | None = None
    credentials: tuple[bytes, ...] = ()
    segment_size: int = SEGMENT_SIZE
    preallocation: int = PREALLOCATION
    care_rate: int = CARE_RATE
    bucket_budget: Budget = field(default_factory=Budget)
    uplink_period: int = PERIOD_SIZE
    batch_rate: int = BATCH_RATE
    page_size: int = PAGE_BLOCK_SIZE_MAX
    """Bytes of the largest page of a file, as a block: offloading leaves those at home."""
    has_page_allowance: bool = True
    """Whether catalog pages are taken beyond the limits. Without that, a simulated node acts like one of 0.2.0."""
    repair_share: float = REPAIR_PERCENT / 100
    """The part of the time in which the line may be used to make lost copies again."""
    packs: bool | None = None
    """Whether commands write packs; None: once all who are to read them can."""
    pause_rules: PauseRules = field(default_factory=PauseRules)
    timing: Timing = field(default_factory=Timing)

    @property
    def node(self) -> NodeId:
        return self.device.node

    @property
    def dialable(self) -> bool:
        """Whether others are told where to dial; a node that cannot be dialled keeps its sessions open itself."""
        return bool(self.listen if self.advertise is None else self.advertise)
