"""Switch `state.db` to another network in one transaction, which is the commit point of a change of networks.

The transaction also saves the identity for the new network. So after a crash, the database alone tells in which network
the data directory is (`capsa.api.network_change`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from capsa.core.catalog.heads import Head
from capsa.core.claims import PAGE_MARK, ReleaseNote
from capsa.core.encoding import decode, encode
from capsa.core.gossip.values import Record, digest_of
from capsa.core.ids import CLAIM_ID_SIZE, NetworkId, OwnerId
from capsa.core.members.former import IDENTITY_KEY, IDENTITY_SIZE_MAX, NetworkIdentity
from capsa.errors import HomeError
from capsa.node.state.claims import NEWEST
from capsa.node.state.tables import State

_FORMER_VALUE: Final = "former value "
"""The prefix of the `state.db` keys for the gossip of former networks, which lets their members recover from here."""
_TABLES_OF_THE_NETWORK: Final = (
    "statements",
    "records",
    "heads",
    "floors",
    "presence",
    "receipts",
    "releases",
    "withheld",
)
_VALUES_OF_THE_NETWORK: Final = (
    "addresses",
    "allowance ",
    "chain",
    "complete head",
    "confirmed hosts",
    "evicted",
    "file count",
    "folds",
    "former members",
    "habits",
    "inherited",
    "leads",
    "leaving",
    "made up for",
    "network secrets",
    "offered head",
    "publication ",
    "recovered catalogs",
    "refilled without",
    "refilling",
    "removed elsewhere ",
    "share due",
    "standings",
    "vote",
)
"""The beginnings of the `state.db` keys whose values describe the network's other nodes, or contain its signatures."""
_COLUMNS_WITH_PARTS: Final = (("parts", "digest"), ("short", "part"), ("target_parts", "part"))
_PAGES_OF_THE_CATALOG: Final = """
INSERT OR IGNORE INTO pages SELECT claim FROM claims
    WHERE claim BETWEEN ? AND ? AND claim NOT IN (SELECT claim FROM replaced_pages)
"""


@dataclass(frozen=True, slots=True, repr=False)
class NewNetworkState:
    """What `state.db` is to contain in the new network, besides all that does not depend on the network."""

    owner: OwnerId
    identity: NetworkIdentity
    statements: Sequence[bytes]
    records: Sequence[Record]
    head: Head | None
    """The first head of this computer's catalog in the new network; None if it has never had a catalog."""
    parts: Mapping[bytes, bytes]
    """The new digest of each of the owner's claim parts, by its former digest."""
    withheld: Sequence[ReleaseNote]
    values: Mapping[str, bytes]
    """Further values to store, by their keys."""
    sign_head_again: Callable[[bytes], bytes | None]
    """Returns a head of the owner's history as one of the new network, or None if it is to be dropped."""


def change_network(state: State, new: NewNetworkState, former_values: Collection[bytes]) -> None:
    """Replace all that belongs to the former network, durably and atomically. This runs in the disk thread.

    `former_values` are signed values of that network to keep for its members (`read_former_values`).
    """
    database = state.database

    def change() -> None:
        for table in _TABLES_OF_THE_NETWORK:
            database.rows(f"DELETE FROM {table}")
        for beginning in _VALUES_OF_THE_NETWORK:
            database.rows("DELETE FROM meta WHERE substr(key, 1, ?) = ?", len(beginning), beginning)
        state.old_heads.keep_only(new.owner, new.sign_head_again)
        statements = [(digest_of(statement), statement) for statement in new.statements]
        state.learnt(statements, [(record.node, record.signed) for record in new.records], ())
        _rename_parts(state, new.parts)
        if new.head is not None:
            _begin_catalog(state, new.head)
        database.each("INSERT OR IGNORE INTO withheld VALUES(?,?)", [(one.digest, one.signed) for one in new.withheld])
        kept = {_FORMER_VALUE + digest_of(value).hex(): value for value in former_values}
        state.change_values({**kept, **new.values, IDENTITY_KEY: encode(new.identity)}, ())

    database.write(change)


def _rename_parts(state: State, digests: Mapping[bytes, bytes]) -> None:
    """Let the records of copies refer to the new claim parts, none of which has a copy at a member yet."""
    for table, column in _COLUMNS_WITH_PARTS:
        state.database.each(f"UPDATE OR REPLACE {table} SET {column} = ?2 WHERE {column} = ?1", list(digests.items()))
    state.copies.forget_rule()
    state.copies.recount(state.copies.known_parts(), {})


def _begin_catalog(state: State, head: Head) -> None:
    """Make a head the newest one. No earlier head is complete, because the new network has none of their pages."""
    state.learnt((), (), [(head.digest, head.signed)], {head.chain: head.sequence})
    state.set_value(NEWEST, head.digest)
    state.old_heads.add([head], head.created)
    state.database.rows("UPDATE replaced_pages SET complete = 0")
    state.database.rows(_PAGES_OF_THE_CATALOG, PAGE_MARK, PAGE_MARK + b"\xff" * CLAIM_ID_SIZE)


def read_former_values(state: State) -> list[bytes]:
    """Return the statements, node records and heads that were kept for the members of former networks."""
    return list(state.values_under(_FORMER_VALUE).values())


def read_identity(state: State) -> NetworkIdentity | None:
    """Return the identity that the last change of networks has saved; None if there was no such change."""
    saved = state.value(IDENTITY_KEY)
    return decode(NetworkIdentity, saved, size_max=IDENTITY_SIZE_MAX, grows=True) if saved else None


def check_network(state: State, network: NetworkId) -> None:
    """Raise `HomeError` if the data directory has changed networks since a program read its identity."""
    if (identity := read_identity(state)) is not None and identity.network != network:
        raise HomeError(
            "This data directory has moved to another network since this program opened it.", "Start it again."
        )
