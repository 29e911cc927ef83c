"""The kinds of messages that each kind of session carries."""

from __future__ import annotations

from unittest.mock import MagicMock

from capsa.core.mesh.messages import MESH_REQUESTS
from capsa.core.messages import Failure, Hello, Request
from capsa.node import app
from capsa.node.peer_handlers import PeerHandlers

__all__ = ["app"]  # It imports every module that defines a request.


def with_replies(requests):
    """Return `Failure`, the requests and their replies, each once and in the order of their codes."""
    kinds = {Failure, *requests, *(request.reply_type() for request in requests)}
    return tuple(sorted(kinds, key=lambda kind: kind.code))


def _subclasses(base):
    found = {kind for kind in base.__subclasses__() if kind.__module__.startswith("capsa.core.")}
    return found.union(*map(_subclasses, found))


PEER_REQUESTS = PeerHandlers(MagicMock(), MagicMock(), MagicMock(), MagicMock(), MagicMock()).requests
COMMAND_REQUESTS = _subclasses(Request) - {Hello, *PEER_REQUESTS, *MESH_REQUESTS}

PEER_MESSAGES = with_replies((Hello, *PEER_REQUESTS))
COMMAND_MESSAGES = with_replies(COMMAND_REQUESTS)
MESH_MESSAGES = with_replies(MESH_REQUESTS)
