"""Assemble a node from its settings. Only this module chooses the node's disk, transports, clock and threads."""

from __future__ import annotations

import socket
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from capsa.advice import advise
from capsa.api.home.addresses import is_loopback_host, parse_http
from capsa.api.home.bucket_settings import read_authorities, read_credentials, region_of
from capsa.api.home.builds import this_build
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import HomeSettings, read_settings, read_valid_settings, settings_or_defaults
from capsa.api.home.target_places import SystemPlaces
from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.core.bucket import objects
from capsa.core.bucket.budget import Budget
from capsa.core.control.claims import BIN_DAYS, OWN_BIN_SECONDS
from capsa.core.keys import Label
from capsa.core.pause import PauseRules
from capsa.core.quorum.requirement import Consistency
from capsa.core.store.scrub import PERIOD_SECONDS
from capsa.errors import HomeError, UsageError
from capsa.net.base import Transport
from capsa.net.lan import LanDiscovery, check_installed
from capsa.net.router.link import SystemRouterLink
from capsa.net.throttle import RateLimit, limit_transports
from capsa.net.transports.table import PORT, make_transports
from capsa.net.transports.unix import UnixTransport
from capsa.net.transports.urls import WILDCARDS
from capsa.node.app import Node
from capsa.node.blocks.pause import MachineProbe
from capsa.node.settings import RELAY, REPAIR_AFTER_SECONDS, REPAIR_PERCENT, NodeConfig, Timing
from capsa.platform.machine.own_addresses import own_hosts, routed_hosts
from capsa.platform.sockets import listen_tcp
from capsa.platform.status import path_exists
from capsa.stores.bucket.base import FOLDER, Bucket
from capsa.stores.compaction import COMPACTION_RATE
from capsa.stores.disk import BorrowingDisk, SystemDisk
from capsa.stores.log import segment_size_for
from capsa.stores.preallocation import PREALLOCATION

DEFAULT_LISTEN: Final = f"tcp://{WILDCARDS[0]}:{PORT}"


def make_temporary_node(home: DataDirectory, workers: ThreadWorkers, *, read_only: bool) -> Node:
    """Create a node for the duration of one command. It does not listen, and stores nothing for other members.

    With invalid settings, it uses those that can be read, and deletes nothing.
    """
    try:
        settings, settings_error = read_valid_settings(home.root), ""
    except UsageError as error:
        settings, settings_error = settings_or_defaults(home.root), error.message
    settings = replace(settings, listen=(), peers=(), advertise=None, capacity=0, zone="", relay=0, lan=False)
    if settings_error:
        settings = replace(settings, offload_when_full=False)
    return make_node(home, workers, settings, serving=False, read_only=read_only, settings_error=settings_error)


def make_node(
    home: DataDirectory,
    workers: ThreadWorkers,
    settings: HomeSettings,
    *,
    serving: bool = True,
    read_only: bool = False,
    settings_error: str = "",
    router: str | None = None,
    probe: MachineProbe | None = None,
    plugins: Sequence[Transport] = (),
) -> Node:
    """Create a node from a data directory and its settings, without starting it.

    A read-only node, which runs in a `writable_copy`, connects to no other nodes. `router` identifies the router that
    may be asked to forward the port. `plugins` lists transports to use in addition to the installed ones.
    """
    credentials = home.credentials()
    disk = BorrowingDisk(home.root) if read_only else SystemDisk(home.root)
    segment_size = settings.segment_size or segment_size_for(disk.space()[1])
    bucket = _bucket(home, settings, serving=serving)
    if bucket is not None:
        segment_size = min(settings.segment_size or objects.SEGMENT_SIZE, objects.SEGMENT_SIZE_MAX)
    budget = {"size": settings.store_budget, "requests": settings.store_requests}
    config = NodeConfig(
        network=home.network,
        secret=home.secret(),
        device=home.device(),
        owner=home.owner,
        name=home.name,
        listen=(default_listen(),) if settings.listen is None else settings.listen,
        hosts=own_hosts,
        advertise=settings.advertise,
        router=router,
        public_host=settings.public_host or "",
        bootstrap=tuple(dict.fromkeys((*(settings.peers or ()), *credentials.addresses))),
        named=settings.peers or (),
        capacity=settings.capacity or 0,
        owner_limit=settings.owner_limit,
        zone=settings.zone or "",
        relay=RELAY if settings.relay is None else settings.relay,
        version=str(this_build()) if serving else "",
        serving=serving,
        read_only=read_only,
        settings_error=settings_error,
        control=home.socket,
        credentials=credentials.statements,
        segment_size=segment_size,
        preallocation=min(PREALLOCATION if settings.preallocation is None else settings.preallocation, segment_size),
        care_rate=settings.care_rate or COMPACTION_RATE,
        bucket_budget=Budget(**{name: value for name, value in budget.items() if value is not None}),
        repair_share=(settings.repair_share or REPAIR_PERCENT) / 100,
        # A node on a read-only disk has no connections, and its setting cannot be changed to get at the files.
        consistency=Consistency.EVENTUAL if read_only else Consistency(settings.consistency or Consistency.AUTO),
        is_server=is_server(settings),
        identify_files=home.identify_files,
        offload_when_full=bool(settings.offload_when_full),
        packs=settings.packs != "no",
        pause_rules=PauseRules().changed(settings.pause_on_metered, settings.pause_on_battery),
        timing=Timing(
            bin=(BIN_DAYS if settings.bin_days is None else max(1, settings.bin_days)) * 86400.0,
            own_bin=OWN_BIN_SECONDS if settings.bin_days == 0 else None,
            scrub=float(settings.scrub or PERIOD_SECONDS),
            repair_after=float(settings.repair_after or REPAIR_AFTER_SECONDS),
        ),
    )
    transports: Mapping[str, Transport] = {}
    upload = RateLimit(settings.limit_upload or 0)
    if not read_only:
        plain = make_transports(settings.tls, home.device().derive(Label.QUIC), plugins)
        transports = limit_transports(plain, upload=upload, download=settings.limit_download or 0)
    discovery = None
    if settings.lan:
        check_installed()
        discovery = LanDiscovery(clock=SystemClock(), entropy=SystemEntropy())
    return Node(
        config,
        disk=disk,
        transports=transports,
        control=UnixTransport(),
        clock=SystemClock(),
        entropy=SystemEntropy(),
        workers=workers,
        discovery=discovery,
        upload=upload,
        router=SystemRouterLink(workers) if serving else None,
        bucket=bucket,
        places=SystemPlaces(settings.tls_authorities, home.root),
        probe=probe,
    )


def is_server(settings: HomeSettings) -> bool:
    """Whether a computer serves S3 to other computers, directly or through a proxy, or asks for a quorum."""
    if settings.consistency == Consistency.QUORUM:
        return True
    address = parse_http(settings.s3, "s3") if settings.s3 else None
    return address is not None and (bool(settings.http_hosts) or not is_loopback_host(address.host))


def applies_lifecycle_rules(settings: HomeSettings) -> bool:
    """Whether a computer's node looks for objects that have expired. Other computers may have outdated rules."""
    return is_server(settings) or bool(settings.s3 and parse_http(settings.s3, "s3"))


def _bucket(home: DataDirectory, settings: HomeSettings, *, serving: bool) -> Bucket | None:
    """Return the S3 bucket that holds the node's block store; None if the store is on the local disk.

    The credentials are checked immediately only for a long-running node.
    """
    if not settings.store:
        # If a node with a bucket fell back to the local disk, it would seem to have lost all its blocks.
        if path_exists(home.root / FOLDER):
            read_settings(home.root)
            raise HomeError(
                "This data directory's store is in a bucket, but capsa.toml does not name it.",
                advise(
                    "Name the bucket again with `capsa up --store URL`. To start with an empty store on this disk, "
                    "delete store/ in the data directory.",
                ),
            )
        return None
    # This import is deferred because most nodes use no bucket.
    from capsa.stores.bucket.s3 import S3Bucket

    endpoint, credentials = settings.store_endpoint or "", partial(read_credentials, settings.store_credentials or "")
    region, authorities = region_of(settings.store_region), read_authorities(settings.tls_authorities)
    bucket = S3Bucket(settings.store, endpoint, region, credentials, authorities)
    if serving:
        bucket.check()
    return bucket


def default_listen() -> str:
    """Return where a node listens unless told otherwise: on all interfaces, with IPv6 only if it depends on that."""
    hosts = routed_hosts() or own_hosts()
    return DEFAULT_LISTEN if any(":" not in host for host in hosts) else f"tcp://[{WILDCARDS[1]}]:{PORT}"


def free_listen() -> str:
    """Return a listening address for a new node: the default port, or a free port if the default is in use."""
    address = default_listen()
    host = address.removeprefix("tcp://").rpartition(":")[0]
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    for port in (PORT, 0):
        with suppress(OSError), listen_tcp((host.strip("[]"), port), family) as found:
            return f"tcp://{host}:{found.getsockname()[1]}"
    return address
