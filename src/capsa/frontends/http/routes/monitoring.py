"""Routes for monitoring: `/healthz`, `/readyz`, and `/metrics` in the text format 0.0.4 of Prometheus."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from itertools import accumulate
from typing import Final

from starlette.responses import PlainTextResponse, Response

from capsa import __version__
from capsa.api import AsyncClient
from capsa.api.health.figures import Figures
from capsa.api.view.gateway_client import GatewayClient
from capsa.core.health.files import Safety
from capsa.core.health.readiness import EXPELLED
from capsa.errors import CapsaError, UnreachableError
from capsa.frontends.http.operations import Call, Routes
from capsa.frontends.http.readiness import READINESS_PATH, readiness_response
from capsa.frontends.request_metrics import BOUNDS_SECONDS, RequestMetrics
from capsa.runtime import flat_task_group

_HEALTH_SECONDS: Final = 5
"""The timeout for the node's answer to `/healthz`. It is short, because health probes give up quickly too."""

MEDIA_TYPE: Final = "text/plain; version=0.0.4"
_HEALTHS: Final = ("ok", "degraded", "alone")
_STATES: Final = ("alive", "suspect", "gone")
_ESCAPES: Final = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})

routes = Routes()


@routes.add("GET", "/healthz", gives="text/plain", open=True)
async def get_health(call: Call) -> Response:
    """Check whether the node can serve requests.

    If it cannot, the response has status 503 and a reason, such as a failed disk, or that the host was revoked.
    """
    try:
        async with asyncio.timeout(_HEALTH_SECONDS):
            failure = await call.client.find_failure()
    except TimeoutError:
        raise UnreachableError("The node does not answer.", "Restart it if this lasts.") from None
    except CapsaError as error:
        raise UnreachableError(error.message, error.hint) from None
    if failure == EXPELLED:
        raise UnreachableError(failure, "Use another host.")
    if failure:
        raise UnreachableError(f"Nothing new is stored: {failure}", "Check the disk, then restart the node.")
    return PlainTextResponse("ok\n", headers={"cache-control": "no-store"})


@routes.add("GET", READINESS_PATH, gives="text/plain", open=True)
async def get_readiness(call: Call) -> Response:
    """Check whether a load balancer should send requests to this host.

    If it should not, the response has status 503, and only the node's log gives the reason. The S3 server answers this
    request too.
    """
    return readiness_response(is_ready=await call.request.app.state.gateway.is_ready())


@routes.add("GET", "/metrics", gives="text/plain")
async def get_metrics(call: Call) -> Response:
    """Return the node's metrics for Prometheus.

    The request needs the token, because the metrics contain the members' names.
    """
    state = call.request.app.state
    return await metrics_response(call.client, state.gateway, state.requests)


async def metrics_response(client: AsyncClient, gateway: GatewayClient, requests: RequestMetrics) -> Response:
    """Return the response to an authenticated request for `/metrics`, on whichever port."""
    # Both questions take seconds on a host that is cut off, and Prometheus waits for only ten.
    async with flat_task_group() as group:
        figures = group.create_task(client.figures())
        is_ready = group.create_task(gateway.is_ready())
    text = write_metrics(figures.result(), is_ready=is_ready.result()) + write_request_metrics(requests)
    return PlainTextResponse(text, media_type=MEDIA_TYPE)


def write_metrics(figures: Figures, *, is_ready: bool) -> str:
    """Format the node's statistics in Prometheus's text format, for `/metrics`."""
    lines: list[str] = []

    def add(name: str, meaning: str, *samples: tuple[dict[str, str], float]) -> None:
        kind = "counter" if name.endswith("_total") else "gauge"
        lines.extend((f"# HELP capsa_{name} {meaning}", f"# TYPE capsa_{name} {kind}"))
        lines.extend(f"capsa_{name}{_labels(labels)} {value}" for labels, value in samples)

    nodes = [({"node": node.node, "name": node.name}, node) for node in figures.nodes]
    add("info", "The version of capsa that runs.", ({"version": __version__}, 1))
    add("health", "1 for what 'capsa status' says.", *_one_of(_HEALTHS, "state", figures.health))
    add("safety", "1 for the health status of the files.", *_one_of(Safety, "level", figures.safety))
    add("ready", "1 if /readyz tells load balancers to use this host.", ({}, int(is_ready)))
    add("disk_failed", "1 if a write to the disk failed: nothing new is stored.", ({}, bool(figures.failure) + 0))
    add("disk_full", "1 if the disk accepts no new data.", ({}, figures.full + 0))
    add("disk_size_bytes", "Size of the data directory's disk.", ({}, figures.disk_size))
    add("disk_free_bytes", "Free space on the data directory's disk.", ({}, figures.disk_free))
    add("blocks", "Blocks stored on this computer.", ({}, figures.blocks))
    add("stored_bytes", "Bytes of the blocks stored on this computer.", ({}, figures.bytes))
    add("damaged_blocks", "Blocks on this computer that are damaged, and not yet repaired.", ({}, figures.damaged))
    add("capacity_bytes", "Bytes that this node stores for others at most.", ({}, figures.capacity))
    add("capacity_used_bytes", "Bytes of it in use: others' blocks, claims and unfinished puts.", ({}, figures.used))
    add("missing_copies", "Copies of files stored here that are still to be made.", ({}, figures.missing_copies))
    add("missing_copies_bytes", "Bytes still to be sent for missing copies.", ({}, figures.missing_bytes))
    states = [node.state for node in figures.nodes]
    add("nodes", "Other nodes of the network.", *(({"state": one}, states.count(one)) for one in _STATES))
    silent = [(labels, node.silent_seconds) for labels, node in nodes if node.silent_seconds is not None]
    add("node_silence_seconds", "Seconds since a node last answered.", *silent)
    add("sent_bytes_total", "Bytes of blocks sent to a node.", *((labels, node.sent) for labels, node in nodes))
    add("received_bytes_total", "Bytes of blocks from a node.", *((labels, node.received) for labels, node in nodes))
    targets = [({"target": target.id, "name": target.name}, target) for target in figures.targets]
    corrected = ((labels, target.corrected_sectors) for labels, target in targets)
    add("target_corrected_sectors_total", "Bad sectors that parity has corrected on a target.", *corrected)
    unprotected = ((labels, target.objects_without_parity) for labels, target in targets)
    add("target_objects_without_parity", "Objects on a target that should have parity, and have none.", *unprotected)
    return "\n".join(lines) + "\n"


def write_request_metrics(requests: RequestMetrics) -> str:
    """Format the numbers and the latency histograms of the node's requests in Prometheus's text format."""
    name = "capsa_requests_total"
    lines = [f"# HELP {name} Requests of S3, WebDAV and the HTTP API that have ended.", f"# TYPE {name} counter"]
    for (frontend, operation, status), count in sorted(requests.counts.items()):
        lines.append(f"{name}{_labels({'frontend': frontend, 'operation': operation, 'status': status})} {count}")
    name = "capsa_request_duration_seconds"
    lines += [f"# HELP {name} Time from a request's headers to the end of its response.", f"# TYPE {name} histogram"]
    bounds = [*(f"{bound:g}" for bound in BOUNDS_SECONDS), "+Inf"]
    for (frontend, operation), histogram in sorted(requests.durations.items()):
        labels = {"frontend": frontend, "operation": operation}
        for bound, count in zip(bounds, accumulate(histogram.counts), strict=True):
            lines.append(f"{name}_bucket{_labels({**labels, 'le': bound})} {count}")
        lines.append(f"{name}_sum{_labels(labels)} {histogram.total_seconds}")
        lines.append(f"{name}_count{_labels(labels)} {sum(histogram.counts)}")
    return "\n".join(lines) + "\n"


def _one_of(all_: Iterable[str], label: str, which: str) -> Iterable[tuple[dict[str, str], int]]:
    return (({label: one}, int(one == which)) for one in all_)


def _labels(labels: dict[str, str]) -> str:
    pairs = ",".join(f'{name}="{value.translate(_ESCAPES)}"' for name, value in labels.items())
    return f"{{{pairs}}}" if pairs else ""
