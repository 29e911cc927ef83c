"""Shortcuts that only tests take to a home's keys and to its node's process."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.api.home.folder import DataDirectory
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.key_file import OpenKeystore
from capsa.errors import LockedError
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.platform.signals import ask_to_stop


def owner_keys(home: DataDirectory, passphrase: str | None = None) -> OwnerKeys:
    """Return the owner's keys; `LockedError` if they need another passphrase."""
    keystore = home.keystore()
    if isinstance(keystore, OpenKeystore):
        return OwnerKeys.from_entropy(keystore.reveal(home.owner))
    if passphrase is None:
        raise LockedError("The keys are locked.", "Give the passphrase.")
    return OwnerKeys.from_entropy(keystore.reveal(home.owner, passphrase))


def stop_all(nodes: Sequence[NodeProcess]) -> None:
    """Stop several nodes, all at once."""
    for node in nodes:
        ask_to_stop(node._process)
    for node in nodes:
        node.stop()
