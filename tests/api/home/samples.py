"""The contents of a new home, with made-up keys."""

from __future__ import annotations

from capsa.api.home.folder import Credentials, HomeContents
from capsa.core.ids import NetworkId

NEW = HomeContents(
    NetworkId(b"n" * 32), b"s" * 32, b"e" * 32, b"d" * 32, "ann", Credentials((b"founding",), ("tcp://a:1",))
)
