"""What other programs watch a node by."""

from __future__ import annotations

import asyncio
from typing import Final

from starlette.responses import PlainTextResponse, Response

from capsa.errors import CapsaError, UnreachableError
from capsa.faces.http.metrics import MEDIA_TYPE, write_metrics
from capsa.faces.http.operations import Call, Operation

_HEALTH_SECONDS: Final = 5
"""How long the node may take to say that it serves: those who ask give up soon, too."""


async def get_health(call: Call) -> Response:
    """Say whether this node serves."""
    try:
        async with asyncio.timeout(_HEALTH_SECONDS):
            failure = await call.client.find_failure()
    except TimeoutError:
        raise UnreachableError("The node does not answer.", "Restart it if this lasts.") from None
    except CapsaError as error:
        raise UnreachableError(error.message, error.hint) from None
    if failure:
        raise UnreachableError(f"Nothing new is stored: {failure}", "Check the disk, then restart the node.")
    return PlainTextResponse("ok\n", headers={"cache-control": "no-store"})


async def get_metrics(call: Call) -> Response:
    """Return the node's figures."""
    return PlainTextResponse(write_metrics(await call.client.figures()), media_type=MEDIA_TYPE)


OPERATIONS: Final = (
    Operation("GET", "/healthz", "Say whether this node serves.", get_health, gives="text/plain", open=True),
    Operation("GET", "/metrics", "Tell this node's figures to Prometheus.", get_metrics, gives="text/plain"),
)
