"""All transports between two nodes, from the product's own table: a new transport is in every test that uses these.

All but `iroh`, whose package sends multicast: `tests/big/test_iroh.py` tests it in a network of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Final

from capsa.net.base import Transport
from capsa.net.transports.table import SCHEMES
from tests.net.certificates import make_certificate

TransportMaker = Callable[[Path], tuple[Transport, str]]
"""Makes a transport, whose files may lie in a folder, and an address to listen at."""

_PATHS: Final = {"ws": "/capsa", "http": "/capsa"}


def _make(scheme: str, folder: Path) -> tuple[Transport, str]:
    return SCHEMES[scheme].make(make_certificate(folder), bytes(32)), f"{scheme}://127.0.0.1:0{_PATHS.get(scheme, '')}"


WITHOUT_TLS: Final = [scheme for scheme in SCHEMES if f"{scheme}s" in SCHEMES or scheme in {"tcp", "iroh"}]
"""The schemes of transports that need no certificate."""

TRANSPORTS: Final[Mapping[str, TransportMaker]] = {
    scheme: partial(_make, scheme) for scheme in SCHEMES if scheme != "iroh"
}
