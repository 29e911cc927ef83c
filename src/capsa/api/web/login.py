"""Ask a running node to let a browser in. Apart from `web`, since each start of a node would load what this takes."""

from __future__ import annotations

import asyncio
import json
import ssl
from http.client import HTTPException
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

from capsa.api.home.running_node import START_SECONDS
from capsa.errors import UnreachableError


async def ask_login(url: str, token: str, tls: ssl.SSLContext | None) -> str:
    """Return a link that lets one browser in at this URL, once; the node makes it for the home's token.

    `tls` knows the node at an `https` address.
    """
    return await asyncio.to_thread(_ask_login, url, token, tls)


def _ask_login(url: str, token: str, tls: ssl.SSLContext | None) -> str:
    request = Request(f"{url}/api/v1/logins", b"", {"Authorization": f"Bearer {token}"})
    try:
        opener = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))
        with opener.open(request, timeout=START_SECONDS) as answer:
            return url + str(json.loads(answer.read())["path"])
    except (OSError, HTTPException, ValueError, KeyError) as error:
        raise UnreachableError(f"The node does not answer at {url}: {error}.", "Restart it, then try again.") from None
