"""Work out which of an owner's computers has replaced which, and so continues its backups.

A replacement counts once the owner has revoked the old computer. Of several replacements of one computer, the oldest
counts, and the lowest digest breaks a tie. So all nodes find the same replacement, whatever the signers' clocks did.
Replacements in an owner's former networks come first.
"""

from __future__ import annotations

from collections.abc import Container, Mapping

from capsa.core.ids import NodeId
from capsa.core.members.former import former_computers
from capsa.core.members.ledger import Ledger


def find_successors(ledger: Ledger, members: Container[bytes]) -> dict[NodeId, NodeId]:
    """Return, for each computer that was replaced, the one that took its place directly.

    Only `members` have a say: the thief of a computer can certify it with any key.
    """
    successors: dict[NodeId, NodeId] = {}
    for member in sorted(owner for owner in ledger.former_networks if owner in members):
        computers = former_computers(ledger, member)
        for old, computer in computers.items():
            is_valid = computer.successor in computers and old not in ledger.certificates
            if computer.successor and is_valid and last_successor(successors, computer.successor) != old:
                successors.setdefault(old, computer.successor)
    for statement in sorted(ledger.replacements, key=lambda each: each.body.created):
        owner, old, new = statement.signer, NodeId(statement.body.old), NodeId(statement.body.new)
        is_valid = owner in members and _is_own_and_revoked(ledger, owner, old) and _is_certified(ledger, owner, new)
        if is_valid and last_successor(successors, new) != old:
            successors.setdefault(old, new)
    return successors


def _is_certified(ledger: Ledger, owner: bytes, node: NodeId) -> bool:
    return any(certificate.signer == owner for certificate in ledger.certificates.get(node, ()))


def _is_own_and_revoked(ledger: Ledger, owner: bytes, node: NodeId) -> bool:
    if node not in ledger.certificates:
        return node in former_computers(ledger, owner)
    return _is_certified(ledger, owner, node) and ledger.device_scope(owner, node) is not None


def last_successor(successors: Mapping[NodeId, NodeId], node: NodeId) -> NodeId:
    """Follow a chain of replacements to the current computer, which is the given node if none has replaced it."""
    while node in successors:
        node = successors[node]
    return node
