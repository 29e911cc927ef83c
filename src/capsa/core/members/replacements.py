"""Which of an owner's computers replaces which: the *successor* goes on with the folders of its *predecessors*.

A replacement counts once the owner has revoked the old computer. Of several for one computer the oldest counts, of one
second that with the lowest digest. So all nodes find the same single successor, whatever the clocks of the signers did.
"""

from __future__ import annotations

from collections.abc import Container, Mapping

from capsa.core.ids import NodeId
from capsa.core.members.ledger import Ledger


def find_successors(ledger: Ledger, members: Container[bytes]) -> dict[NodeId, NodeId]:
    """Return, for each computer that was replaced, the one that took its place directly.

    Only `members` have a say: the thief of a computer can certify it with any key.
    """
    successors: dict[NodeId, NodeId] = {}
    for statement in sorted(ledger.replacements, key=lambda each: each.body.created):
        owner, old, new = statement.signer, NodeId(statement.body.old), NodeId(statement.body.new)
        if owner not in members or ledger.device_scope(owner, old) is None:
            continue
        are_own = all(any(each.signer == owner for each in ledger.certificates.get(one, ())) for one in (old, new))
        if are_own and last_successor(successors, new) != old:
            successors.setdefault(old, new)
    return successors


def last_successor(successors: Mapping[NodeId, NodeId], node: NodeId) -> NodeId:
    """Return the computer that stands in the place of this one now: itself, if none replaced it."""
    while node in successors:
        node = successors[node]
    return node
