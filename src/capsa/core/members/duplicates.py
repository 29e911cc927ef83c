"""Proofs of presence: a process shows another one with the same device key that it is running.

A home that was copied while it ran makes two processes with one device key. Each has a boot id, 16 random bytes. A
proof of presence is the device's signature over both boot ids. The other process's id was unknown before it
started, so a proof is never older than the process it is shown to, and none outlives a restart. Only the holder of the
device key can make one, whatever a peer claims.
"""

from __future__ import annotations

from capsa.core.ids import NetworkId, NodeId
from capsa.core.keys import Label, SigningKey, length_prefixed, verify


def prove_presence(device: SigningKey, network: NetworkId, *, boot: bytes, other: bytes) -> bytes:
    """Sign, as the process with this `boot` id, that it was told of the `other` one; 64 bytes."""
    return device.sign(_message(network, boot, other))


def verify_presence(node: NodeId, network: NetworkId, *, boot: bytes, other: bytes, proof: bytes) -> None:
    """Raise `SignatureError` unless the process with this `boot` id and the node's device key was told of `other`."""
    verify(node, _message(network, boot, other), proof)


def _message(network: NetworkId, boot: bytes, other: bytes) -> bytes:
    return length_prefixed(Label.SIGN_PRESENCE.encode(), network, boot, other)
