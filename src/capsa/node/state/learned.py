"""What gossip taught, as `state.db` keeps it, and as placement uses it."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from capsa.core.copies.placement import Candidate
from capsa.core.gossip.sync import Learned
from capsa.core.gossip.values import Record, digest_of
from capsa.core.ids import OwnerId
from capsa.core.signatures import encode_signed


def together(many: Sequence[Learned]) -> Learned:
    """Return all of this as if it had been learnt at once."""
    return Learned(
        tuple(signed for one in many for signed in one.statements),
        tuple(record for one in many for record in one.records),
        tuple(head for one in many for head in one.heads),
        tuple(blob for one in many for blob in one.others),
        gone=tuple(digest for one in many for digest in one.gone),
        replaced=tuple(head for one in many for head in one.replaced),
    )


def to_forget(learned: Learned, own: OwnerId, keeps: Callable[[bytes], bool]) -> list[bytes]:
    """Return what `state.db` need not keep any longer. Heads of the own owner stay until the next start."""
    replaced = (head.digest for head in learned.replaced if head.owner != own)
    return [digest for digest in (*learned.gone, *replaced) if not keeps(digest)]


def as_rows(
    learned: Learned,
) -> tuple[list[tuple[bytes, bytes]], list[tuple[bytes, bytes]], list[tuple[bytes, bytes]]]:
    """The rows in which `State.learnt` keeps what was learnt; what is not understood lies with the statements."""
    statements = [(digest_of(blob), blob) for blob in (*map(encode_signed, learned.statements), *learned.others)]
    records: list[tuple[bytes, bytes]] = [(record.node, record.signed) for record in learned.records]
    heads = [(head.digest, head.signed) for head in learned.heads]
    return statements, records, heads


def as_candidate(record: Record) -> Candidate:
    """Return a node as placement chooses among them."""
    values = record.values
    return Candidate(record.node, OwnerId(values.owner), values.zone, values.capacity, values.full)
