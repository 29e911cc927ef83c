"""All operations of the API."""

from __future__ import annotations

from typing import Final

from starlette.responses import Response

from capsa.faces.http import (
    batch_upload,
    catalog,
    files,
    folders,
    keys,
    login_links,
    members,
    monitoring,
    moves,
    network,
    new_home,
    phones,
    shared,
    snapshots,
    uploads,
)
from capsa.faces.http.openapi import describe_api
from capsa.faces.http.operations import Call, Operation, as_json


async def get_description(call: Call) -> Response:
    """Describe them."""
    return as_json(describe_api(OPERATIONS))


OPERATIONS: Final = (
    *files.OPERATIONS,
    *folders.OPERATIONS,
    *uploads.OPERATIONS,
    *batch_upload.OPERATIONS,
    *catalog.OPERATIONS,
    *moves.OPERATIONS,
    *shared.OPERATIONS,
    *snapshots.OPERATIONS,
    *network.OPERATIONS,
    *members.OPERATIONS,
    *keys.OPERATIONS,
    *login_links.OPERATIONS,
    *monitoring.OPERATIONS,
    *new_home.OPERATIONS,
    *phones.OPERATIONS,
    Operation("GET", "/api/v1/openapi.json", "Describe this API as OpenAPI 3.1.", get_description, open=True),
)
