"""What an owner's `former` statements say: from which networks the owner came, and which computers it had there.

A lost computer's key cannot consent to a certificate in the new network. So the statement has the computer's former
certificate, and the computer counts as revoked. Its claims, snapshots and stores on targets are then inherited as
before. The statement also has the last number of each device's catalog heads, which tells whether a target from the
former network has anything that the owner did not bring along.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from capsa.core.ids import NetworkId, NodeId
from capsa.core.members.ledger import Ledger
from capsa.core.members.statements import CHAIN_NAME, FormerNetwork, read_certificate

IDENTITY_KEY: Final = "identity"
"""The `state.db` key of the `NetworkIdentity`, which exists only after a change of networks."""
IDENTITY_SIZE_MAX: Final = 1024 * 1024


class NetworkIdentity(Struct, frozen=True, array_like=True):
    """What a data directory needs to be in a network, besides the keys of its owner and its device."""

    network: NetworkId
    secret: bytes
    statements: tuple[bytes, ...]
    """The founding statement, and the statements with which this computer asked to be admitted."""
    addresses: tuple[str, ...]

    def __repr__(self) -> str:
        return f"NetworkIdentity(network={self.network.hex()})"


class FormerComputer(Struct, frozen=True):
    """A computer that an owner had in a former network. It may be the one that has moved to this network."""

    node: NodeId
    name: str
    added: int
    """The Unix time at which the owner first certified the computer."""
    successor: NodeId | None
    """The computer that replaced this one."""


def former_computers(ledger: Ledger, owner: bytes) -> dict[NodeId, FormerComputer]:
    """Return the computers that an owner had in its former networks, by their ids."""
    computers: dict[NodeId, FormerComputer] = {}
    for former in ledger.former_networks.get(owner, ()):
        for device in former.devices:
            certificate = read_certificate(device)
            if certificate.name == CHAIN_NAME:
                continue
            node = NodeId(certificate.device)
            computer = FormerComputer(node, device.name, certificate.created, NodeId(device.successor) or None)
            computers[node] = _combine(computers.get(node, computer), computer)
    return computers


def _combine(one: FormerComputer, other: FormerComputer) -> FormerComputer:
    """Combine what two former networks knew of one computer. It can only have been replaced in the later network."""
    earlier, later = sorted((one, other), key=lambda computer: computer.added)
    return FormerComputer(later.node, later.name, earlier.added, later.successor or earlier.successor)


def was_brought_along(
    former_networks: Iterable[FormerNetwork], network: bytes, heads: Iterable[tuple[NodeId, int]]
) -> bool:
    """Whether an owner has left a network with the given catalog heads, or later ones.

    Each head is given as its device and its sequence number.
    """
    statements = [former for former in former_networks if former.network == network]
    last = last_sequences(statements)
    return bool(statements) and all(sequence <= last.get(device, 0) for device, sequence in heads)


def last_sequences(former_networks: Iterable[FormerNetwork]) -> dict[bytes, int]:
    """Return the highest number of each device's catalog heads in some former networks."""
    last: dict[bytes, int] = {}
    for device in (device for former in former_networks for device in former.devices):
        node = read_certificate(device).device
        last[node] = max(device.sequence, last.get(node, 0))
    return last
