"""Run a node together with its background tasks: scheduled backups, alerts, and frontends such as the web UI."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, TypeAlias

from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.api import chores
from capsa.api.health import notifications
from capsa.api.health.event_log import log_lifecycle
from capsa.api.home.addresses import advertised_addresses, listen_addresses, peer_addresses
from capsa.api.home.folder import DataDirectory, home_folder
from capsa.api.home.node_factory import applies_lifecycle_rules, make_node
from capsa.api.home.router import allowed_router, apply_option
from capsa.api.home.running_node import IN_PROCESS_NODE, attempts, has_node
from capsa.api.home.settings import HomeSettings, check_relay, read_settings
from capsa.api.machine import system_probe
from capsa.api.network_change.change import wait_for_network_change
from capsa.api.runtime import SystemClock, ThreadWorkers
from capsa.api.schedule.supervisor import Supervisor
from capsa.api.web.endpoint import save_address
from capsa.core.drill import SAMPLE_SIZE
from capsa.core.members.statements import check_name
from capsa.core.store.owner_limits import parse_limit
from capsa.core.targets.typed_places import check_is_no_server
from capsa.core.text.quantities import check_rate_limit, parse_rate_limit, parse_size
from capsa.errors import CapsaError, HomeInUseError, UsageError
from capsa.net.base import Transport
from capsa.net.tls import TlsFiles
from capsa.net.transports.table import make_transports
from capsa.node.app import Node, Ready
from capsa.node.settings import REPAIR_PERCENT
from capsa.platform.space import available_space
from capsa.runtime import Lane, Workers, flat_task_group
from capsa.suppression import suppress_and_log

if TYPE_CHECKING:
    from capsa.api.async_client import AsyncClient

__all__ = ["LOCK_SECONDS", "BackgroundTask", "Ready", "merge_settings", "run_home", "run_node"]

LOCK_SECONDS: Final = 10.0
"""How long a starting node waits for another program to release the lock on the data directory."""

Frontend: TypeAlias = Callable[["AsyncClient"], Awaitable[None]]
"""A function that serves a user interface, such as the web UI, through a client while the node runs."""
BackgroundTask: TypeAlias = Callable[[], Awaitable[None]]
"""A background task that starts when the node is ready, and is cancelled before the node stops."""


async def run_node(
    home: str | os.PathLike[str] | None = None,
    *,
    frontends: Sequence[Frontend] = (),
    listen: Sequence[str] | None = None,
    peers: Sequence[str] | None = None,
    advertise: Sequence[str] | None = None,
    capacity: int | str | None = None,
    zone: str | None = None,
    owner_limit: int | str | None = None,
    relay: int | None = None,
    limit_upload: int | str | None = None,
    limit_download: int | str | None = None,
    lan: bool | None = None,
    map_port: bool | None = None,
    transports: Sequence[Transport] = (),
    ready: Callable[[Sequence[str]], None] = lambda addresses: None,
) -> None:
    """Run a node inside this program, like `capsa up`, until it is cancelled or stopped by `capsa stop`.

    Settings that are omitted are read from `capsa.toml`. `ready` is called with the listening addresses at the start,
    and again after `capsa restart`.

    Each function in `frontends` is called with an open `AsyncClient` once the node is ready. If a frontend returns, the
    node keeps running. If it raises an error, the node stops and the error is raised here.

    `map_port` is saved. The first time that it is true, port forwarding is allowed for the current router only.

    `transports` are used in addition to the built-in and the installed transports.
    """
    root, plugins = home_folder(home), tuple(transports)
    schemes = make_transports(TlsFiles(), given=plugins)
    given = HomeSettings(
        listen=None if listen is None else listen_addresses(listen, "listen", schemes),
        peers=None if peers is None else peer_addresses(peers, "peers", schemes),
        advertise=None if advertise is None else advertised_addresses(advertise, "advertise", schemes),
        capacity=parse_size(capacity) if isinstance(capacity, str) else capacity,
        zone=None if zone is None else check_name(zone),
        owner_limit=parse_limit(owner_limit) if isinstance(owner_limit, str) else owner_limit,
        relay=None if relay is None else check_relay(relay),
        limit_upload=_rate_limit(limit_upload),
        limit_download=_rate_limit(limit_download),
        lan=lan,
        map_port=map_port,
    )
    if map_port is not None:
        await asyncio.to_thread(apply_option, DataDirectory.open(root).root, map_port)
    # This node serves no web UI.
    save_address(root, "")
    beside = [_frontend_task(frontend, root) for frontend in frontends]
    while await run_home(
        root, merge_settings(given, root), lambda is_ready: ready(is_ready.listen), beside=beside, plugins=plugins
    ):
        pass


def _frontend_task(frontend: Frontend, root: Path) -> BackgroundTask:
    async def show() -> None:
        # This import is deferred because `capsa up` passes no frontends.
        from capsa.api.async_client import AsyncClient

        async with AsyncClient(root) as client:
            await frontend(client)

    return show


def _rate_limit(limit: int | str | None) -> int | None:
    if isinstance(limit, str):
        return parse_rate_limit(limit)
    return None if limit is None else check_rate_limit(limit)


def merge_settings(given: HomeSettings, root: Path) -> HomeSettings:
    """Return the saved settings, overridden by the given settings.

    If no capacity was ever set, it defaults to half of the free disk space.
    """
    before = read_settings(root)
    said = {name: value for name in given.__struct_fields__ if (value := getattr(given, name)) is not None}
    options = replace(before, **said)
    if not options.store and (given.store_endpoint or given.store_region or given.store_credentials):
        raise UsageError(
            "The options of a bucket need the bucket itself.", at_terminal("Add --store s3://BUCKET/PREFIX.")
        )
    if options.store and options.store != before.store and not options.store_endpoint:
        check_is_no_server(options.store, "--store-")
    if options.store and (options.capacity if before.store else given.capacity) is None:
        raise UsageError(
            "A store in a bucket needs a capacity: the service bills by size.", at_terminal("Add --capacity 500GB.")
        )
    return replace(options, capacity=available_space(root).free // 2) if options.capacity is None else options


async def run_home(
    root: Path,
    settings: HomeSettings,
    ready: Callable[[Ready], None],
    waiting: Callable[[HomeInUseError], None] = lambda _: None,
    *,
    beside: Sequence[BackgroundTask] = (),
    asked: Callable[[bool], None] = lambda again: None,
    until_exit: bool = False,
    plugins: Sequence[Transport] = (),
) -> bool:
    """Run the node and its scheduled backups until it is cancelled or told to stop; return whether to restart.

    The node shuts down cleanly in both cases. `settings` comes from `merge_settings`. `asked` is called when the user
    requests a stop or a restart. `beside` are further background tasks; an error in one stops the node, and is raised
    here.

    If another program has locked the data directory, `waiting` is called once, and `HomeInUseError` is raised after
    `LOCK_SECONDS`. If `until_exit` is set, the data directory stays locked until the process exits.
    """
    await wait_for_network_change(root)
    home = DataDirectory.open(root)
    # These threads start now, so that a limit on threads makes the node fail at once, not in its first scrub.
    workers = ThreadWorkers(Lane.DISK, Lane.READ, Lane.CARE)
    try:
        with ExitStack() as held:
            await _lock(home, held, waiting, until_exit=until_exit)
            router = await workers.run(Lane.DISK, allowed_router, root) if settings.map_port else None
            node = make_node(home, workers, settings, router=router, probe=system_probe(), plugins=plugins)
            supervisor = Supervisor(home, settings, workers, SystemClock(), node.is_paused, node.are_backups_paused)
            beside = (*beside, supervisor.run, *_chores(root, settings, workers, supervisor))
            async with log_lifecycle(node.look, partial(notifications.show_event, root, settings)) as life:
                again = await _run_until_asked(node, life.began(ready, settings.capacity), beside, asked)
                life.asked(again=again)
                return again
    finally:
        workers.close()


def _chores(root: Path, settings: HomeSettings, workers: Workers, supervisor: Supervisor) -> Iterator[BackgroundTask]:
    """Yield the periodic jobs that the settings ask for."""
    notify = partial(notifications.notify_if_wanted, root, settings)
    yield partial(chores.repeat, notifications.LOOK_S, notify, "no notification on the desktop", logging.WARNING)

    async def alert() -> None:
        await notifications.alert_if_wanted(root, supervisor.settings)

    yield partial(chores.repeat, notifications.LOOK_S, alert, "no alert was sent", logging.WARNING)
    reconcile = partial(chores.reconcile_unattended, root, SystemClock(), supervisor.is_occupied)
    yield partial(chores.repeat, chores.RECONCILE_POLL_S, reconcile, "claims are not reconciled now")
    if applies_lifecycle_rules(settings):
        expire = chores.Expiry(root, SystemClock()).run_if_due
        yield partial(chores.repeat, chores.EXPIRY_POLL_S, expire, "lifecycle rules are not applied now", logging.INFO)
    if size := SAMPLE_SIZE if settings.drill is None else settings.drill:
        share = (settings.repair_share or REPAIR_PERCENT) / 100
        drill = partial(chores.drill_if_due, root, SystemClock(), size, share, supervisor.is_occupied)
        yield partial(chores.repeat, chores.DRILL_POLL_S, drill, "no drill now")
    if settings.on_problem:
        from capsa.api.health.alarms import Alarms

        yield Alarms(root, settings.on_problem, workers).run


async def _run_until_asked(
    node: Node, ready: Callable[[Ready], None], beside: Sequence[BackgroundTask], asked: Callable[[bool], None]
) -> bool:
    async def run(one: BackgroundTask) -> None:
        IN_PROCESS_NODE.set(node.answer)
        await one()

    others: list[asyncio.Task[None]] = []

    def begin(is_ready: Ready) -> None:
        ready(is_ready)
        others.extend(group.create_task(run(one)) for one in beside)

    async with flat_task_group() as group:
        running = group.create_task(node.run(begin))
        try:
            again = await node.shutdown.asked()
            asked(again)
        finally:
            # A signal does not pass through the node, which must know that it is no longer ready.
            node.shutdown.ask(again=False)
            # The background tasks use the node, so they must end before it does.
            for task in others:
                task.cancel()
            if others:
                await asyncio.wait(others)
            await node.say_goodbye()
        running.cancel()
    return again


async def _lock(
    home: DataDirectory, held: ExitStack, waiting: Callable[[HomeInUseError], None], *, until_exit: bool
) -> None:
    """Lock the data directory until `held` is closed, waiting briefly if a program other than a node has it."""
    reported = False
    async for is_last in attempts(LOCK_SECONDS):
        try:
            held.enter_context(home.locked(until_exit=until_exit))
        except HomeInUseError as in_use:
            runs = False
            with suppress_and_log(CapsaError, reason="A process that does not answer as a node is waited for."):
                runs = await has_node(home)
            if runs:
                raise HomeInUseError(
                    f"A node already runs in {home.root}.", "Use that node, or stop it first."
                ) from None
            if is_last:
                raise
            if not reported:
                waiting(in_use)
                reported = True
        else:
            return
