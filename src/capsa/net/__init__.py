"""A peer-to-peer library: peer discovery by gossip, encrypted messages and streams, and pluggable transports.

Applications use `Peer`, from the package `mesh`. A storage node uses the same lower layers. From the bottom up, a
transport (`base`) carries bytes, a `channel` carries whole messages, and `secure` encrypts them. A `session` carries
requests and replies (`rpc`), and the `pool` keeps one session with each peer.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from capsa.net.base import CallbackListener, Connection, Listener, Receiver, ReceiverFactory, Transport
    from capsa.net.mesh.inbox import IncomingMessage
    from capsa.net.mesh.membership import RemotePeer
    from capsa.net.mesh.peer import Peer, PeerEvent
    from capsa.net.mesh.streams import Stream
    from capsa.net.tls import TlsFiles
    from capsa.net.transports.stream import StreamConnection

__all__ = [
    "CallbackListener",
    "Connection",
    "IncomingMessage",
    "Listener",
    "Peer",
    "PeerEvent",
    "Receiver",
    "ReceiverFactory",
    "RemotePeer",
    "Stream",
    "StreamConnection",
    "TlsFiles",
    "Transport",
]
_MODULES = {
    "IncomingMessage": "mesh.inbox",
    "Peer": "mesh.peer",
    "PeerEvent": "mesh.peer",
    "RemotePeer": "mesh.membership",
    "Stream": "mesh.streams",
    "StreamConnection": "transports.stream",
    "TlsFiles": "tls",
}
"""The module of each public name, for importing it lazily. Names that are not listed here are in `base`."""


def __getattr__(name: str) -> object:
    # The names are imported on first use, because the command line and storage nodes do not need `Peer`.
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.{_MODULES.get(name, 'base')}"), name)


def __dir__() -> list[str]:
    return list(__all__)
