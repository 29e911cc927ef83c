"""Answer S3 beside a home's node."""

from __future__ import annotations

from typing import ClassVar

from capsa.api.home.addresses import S3_PORT
from capsa.faces.http.server import DoorServer, Serve


class S3Server(DoorServer):
    """S3 at a socket that listens already."""

    name: ClassVar[str] = "s3"
    title: ClassVar[str] = "S3"
    port: ClassVar[int] = S3_PORT
    library: ClassVar[str] = "awscrt"

    @staticmethod
    def _load() -> Serve:
        from capsa.faces.s3.app import serve

        return serve
