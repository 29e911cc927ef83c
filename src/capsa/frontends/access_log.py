"""The access log: one line of JSON for each request to the node's S3, WebDAV and HTTP servers.

A line has no query and no header, because those can contain signatures and secrets.
"""

from __future__ import annotations

import json
import logging
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from capsa.errors import without_secrets

if TYPE_CHECKING:
    from starlette.types import Scope

KEY_NAME: Final = "capsa.key_name"
"""The ASGI scope entry in which an application names the access key that has authenticated a request."""
LOGGED_PATH: Final = "capsa.logged_path"
"""The ASGI scope entry in which an application gives the path to log. The owner's HTTP requests have none."""
ERROR_CODE: Final = "capsa.error_code"
"""The ASGI scope entry with the code of an S3 error, such as `InvalidAccessKeyId`."""
_PATH_LENGTH_MAX: Final = 2048

ACCESS_LOGGER: Final = logging.getLogger("capsa-access")
"""The logger of these lines. It is outside the logger `capsa`, and has a handler only if the access log is on."""


def log_request(scope: Scope, *, frontend: str, operation: str, status: str, sent: int, seconds: float) -> None:
    """Write the line for a request that has ended, if the access log is on. `sent` counts the response's bytes."""
    if not ACCESS_LOGGER.handlers:
        return
    path, client = scope.get(LOGGED_PATH), scope.get("client")
    line = {
        "at": datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z"),
        "client": client and client[0],
        "frontend": frontend,
        "key": scope.get(KEY_NAME),
        "method": scope["method"],
        "operation": operation,
        "path": path and without_secrets(path[:_PATH_LENGTH_MAX]),
        "status": status,
        "error": scope.get(ERROR_CODE),
        "sent": sent,
        "seconds": round(seconds, 4),
    }
    # JSON in ASCII escapes every character with which a name could end the line or control a terminal.
    ACCESS_LOGGER.info("%s", json.dumps(line))
