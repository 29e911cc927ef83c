"""capsa: a distributed, content-addressed, peer-to-peer encrypted file store.

    import capsa

    with capsa.Client() as client:
        client.put("film.mkv", key="films/film.mkv")

The full Python API is in `capsa.api`, and the exceptions are in `capsa.errors`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from capsa.api import AsyncClient, Client, create_home, join, local_cluster, recover, run_node
    from capsa.version import __version__

__all__ = ["AsyncClient", "Client", "__version__", "create_home", "join", "local_cluster", "recover", "run_node"]


def __getattr__(name: str) -> object:
    # Imported when asked for, since the command line and `import capsa` need none of it.
    if name == "__version__":
        from capsa.version import __version__

        return __version__
    if name in __all__:
        from capsa import api

        return getattr(api, name)
    raise AttributeError(f"module 'capsa' has no attribute {name!r}")


def __dir__() -> list[str]:
    return list(__all__)
