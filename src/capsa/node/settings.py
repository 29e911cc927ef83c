"""Intervals and limits of a node, in one place, so that tests and the simulated world can shorten them."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from msgspec import Struct

from capsa.core.batches import BATCH_RATE
from capsa.core.bucket.budget import Budget
from capsa.core.control.claims import BIN_SECONDS
from capsa.core.copies.offload import PAGE_BLOCK_SIZE_MAX
from capsa.core.copies.uplink import PERIOD_SIZE
from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.core.keys import DeviceKey
from capsa.core.pause import PauseRules
from capsa.core.quorum.requirement import Consistency
from capsa.core.store.former_members import KEPT_SECONDS
from capsa.core.store.scrub import PERIOD_SECONDS
from capsa.stores.compaction import COMPACTION_RATE
from capsa.stores.log import SEGMENT_SIZE
from capsa.stores.preallocation import PREALLOCATION

REPAIR_AFTER_SECONDS = 12 * 3600.0
REPAIR_PERCENT = 20
RELAY = 32
"""Connections between others that a node passes on at once, unless its operator says otherwise."""


class Timing(Struct, frozen=True):
    """The intervals and timeouts of a node, all in seconds."""

    tick: float = 0.5
    """The interval at which the failure detector and the jobs that watch other nodes run."""
    sync: float = 5.0
    """The interval between gossip exchanges with a random connected peer."""
    dial_retry: float = 1.0
    """The initial delay before an unanswered address is dialled again. It doubles up to `dial_retry_max`."""
    dial_retry_max: float = 30.0
    replicate: float = 10.0
    """The interval between attempts to make missing copies and deliver releases, if no event triggers one."""
    cheaper: float = 60.0
    """The initial delay before a cheaper route to a connected node is tried. It doubles up to `cheaper_max`."""
    cheaper_max: float = 3600.0
    transfer: float = 30.0
    """The timeout for a request that transfers blocks."""
    ask: float = 10.0
    """The timeout for a small request."""
    hedge: float = 2.0
    """How long a download waits for a holder before it also asks the next holder."""
    slow_disk: float = 1.0
    """The time from which a small durable write counts as slow, and after which a holder is asked about its disk."""
    announce: float = 60.0
    """The interval between checks whether this node's announced addresses and free space have changed."""
    pending: float = 7 * 24 * 3600.0
    """The age at which the claims of an unfinished put are released."""
    collect: float = 3600.0
    """The interval between garbage collections."""
    bin: float = BIN_SECONDS
    """How long unclaimed blocks stay in the bin before they are deleted."""
    own_bin: float | None = None
    """How long the owner's own blocks stay in the bin, if `bin_days` is 0; otherwise None."""
    former: float = KEPT_SECONDS
    """How long the claims of an owner who is no longer a member are kept."""
    scrub: float = PERIOD_SECONDS
    """The period within which the scrubber reads and verifies every stored block once."""
    repair_after: float = REPAIR_AFTER_SECONDS
    """How long a node may be offline before its copies stop counting, and are replaced on other nodes."""
    confirm: float = 3600.0
    """The interval between audits of each holder, unless an event triggers one sooner."""
    confirm_returned: float = 30.0
    """The minimum interval between audits of a holder that keeps reconnecting."""
    surplus: float = 3600.0
    """The interval at which a server checks whether some of its copies may have become surplus."""
    mend: float = 60.0
    """The interval between attempts to repair damaged local blocks, unless an event triggers one sooner."""
    probe: float = 15.0
    """The interval between checks of the battery, and of whether the connection is metered."""

    @property
    def hung_disk(self) -> float:
        """Return how long a disk may complete nothing before it counts as hung, which is before requests time out."""
        return self.ask / 2

    def bin_for(self, *, is_own: bool) -> float:
        """Return how long the blocks of this node's owner, or those of another owner, stay in the bin."""
        return self.own_bin if is_own and self.own_bin is not None else self.bin

    @property
    def bin_days(self) -> int:
        return math.ceil(self.bin / 86400)


PAGE_ALLOWANCE: Final = 64 * 1024 * 1024
"""The bytes of catalog pages accepted beyond the quota for each owner. That is enough for about 200,000 files."""


@dataclass(frozen=True, slots=True, repr=False)
class NodeConfig:
    """The identity and settings with which a node is started."""

    network: NetworkId
    secret: bytes
    device: DeviceKey
    owner: OwnerId
    name: str = ""
    listen: tuple[str, ...] = ()
    hosts: Callable[[], tuple[str, ...]] = lambda: ("127.0.0.1",)
    """Returns the current IP addresses to announce in place of a wildcard listening address."""
    advertise: tuple[str, ...] | None = None
    """The addresses to announce instead of the listening addresses, such as a public name. Empty announces none."""
    router: str | None = None
    """The identity of the router on which the port may be mapped; empty if none was found, None to disable mapping."""
    public_host: str = ""
    """A name that follows the router's address (dynamic DNS), to tell others besides the addresses."""
    bootstrap: tuple[str, ...] = ()
    """The addresses for finding the network: those given for this run, and those saved in the data directory."""
    named: tuple[str, ...] = ()
    """The bootstrap addresses that were given for this run. They are dialled even while other nodes are connected."""
    capacity: int = 0
    """The bytes offered to other owners at startup. `Storage.capacity` has the current value."""
    owner_limit: int | str | None = None
    """The storage quota for each other member: bytes, a percentage such as `25%`, or `fair`; None for a fair share."""
    zone: str = ""
    relay: int = 0
    """Most connections between others that this node passes on at once."""
    version: str = ""
    """The version of capsa that is running, as reported to local commands."""
    serving: bool = True
    """True for a node that `capsa up` started; False for a temporary node that runs inside a command."""
    read_only: bool = False
    """Whether the data directory's disk is read-only, so that modifying commands are refused."""
    settings_error: str = ""
    """Why the settings are invalid; empty if they are valid. The node then deletes nothing, since it may lack some."""
    control: str | None = None
    credentials: tuple[bytes, ...] = ()
    segment_size: int = SEGMENT_SIZE
    preallocation: int = PREALLOCATION
    care_rate: int = COMPACTION_RATE
    bucket_budget: Budget = field(default_factory=Budget)
    uplink_period: int = PERIOD_SIZE
    batch_rate: int = BATCH_RATE
    page_size: int = PAGE_BLOCK_SIZE_MAX
    """The maximum size in bytes of a block with a file's tree page. Offloading keeps blocks up to this size locally."""
    page_allowance: int = PAGE_ALLOWANCE
    """The bytes of each owner's catalog that the node accepts even beyond its storage limits."""
    repair_share: float = REPAIR_PERCENT / 100
    """The fraction of the time during which background repairs may use the network."""
    offload_when_full: bool = False
    """Whether the node hands data to the owner's emptier hosts when its disk runs full."""
    packs: bool = True
    """Whether commands write packs and compact catalog pages."""
    consistency: Consistency = Consistency.AUTO
    is_server: bool = False
    """Whether the node counts in its owner's quorum."""
    identify_files: Callable[[], bytes] = lambda: b""
    """Returns a value that changes when the data directory is copied or restored, but not when it is used."""
    pause_rules: PauseRules = field(default_factory=PauseRules)
    timing: Timing = field(default_factory=Timing)

    @property
    def node(self) -> NodeId:
        return self.device.node

    @property
    def dialable(self) -> bool:
        """Whether others are told where to dial; a node that cannot be dialled keeps its sessions open itself."""
        return bool(self.listen if self.advertise is None else self.advertise)
