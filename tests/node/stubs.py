"""A context for one component of a node, over stand-ins for its storage."""

from __future__ import annotations

from typing import Any

from capsa.node.context import NodeContext
from capsa.node.storage import Storage


class StubStorage(Storage):
    """Has only the stores that it is given, and reads claim parts from `store`."""

    def __init__(self, config: Any, *, state: Any = None, **stores: Any) -> None:
        vars(self).update(stores, _config=config, state=state)


def stub_context(config: Any, *, workers: Any = None, clock: Any = None, entropy: Any = None, **storage: Any) -> Any:
    """Return a context in which all that is not given is missing."""
    return NodeContext(config, StubStorage(config, **storage), workers, clock, entropy)
