"""Detect a copied data directory: a process proves to another with the same device key that it is running.

Each process has a boot id of 16 random bytes. A proof of presence is the device's signature over both boot ids. The
other process's id was unknown before it started, so a proof is never older than the process it is shown to, and none
outlives a restart. Only a holder of the device key can make a proof, whatever a peer claims.
"""

from __future__ import annotations

from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import Label, SigningKey, length_prefixed, verify


def prove_presence(device: SigningKey, network: NetworkId, *, boot: bytes, other: bytes) -> bytes:
    """Sign this process's boot id and another's, to prove that both run with the same device key."""
    return device.sign(_message(network, boot, other))


def verify_presence(node: NodeId, network: NetworkId, *, boot: bytes, other: bytes, proof: bytes) -> None:
    """Verify the proof that a second process runs with a node's device key. Raises `SignatureError`.

    `boot` is the boot id of the process that signed, and `other` is the boot id that it was told of.
    """
    verify(node, _message(network, boot, other), proof)


def _message(network: NetworkId, boot: bytes, other: bytes) -> bytes:
    return length_prefixed(Label.SIGN_PRESENCE.encode(), network, boot, other)
