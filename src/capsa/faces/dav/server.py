"""Answer WebDAV beside a home's node."""

from __future__ import annotations

from typing import ClassVar

from capsa.api.home.addresses import DAV_PORT
from capsa.faces.http.server import DoorServer, Serve


class DavServer(DoorServer):
    """WebDAV at a socket that listens already."""

    name: ClassVar[str] = "dav"
    title: ClassVar[str] = "WebDAV"
    port: ClassVar[int] = DAV_PORT
    library: ClassVar[str] = "wsgidav"

    @staticmethod
    def _load() -> Serve:
        from capsa.faces.dav.app import serve

        return serve
