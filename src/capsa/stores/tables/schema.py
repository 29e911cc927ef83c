"""The schema of a segment store's index, and its version.

Blocks get sequential row numbers in the order in which the index learns of them. The rows of blocks that arrive
together are therefore adjacent, and tables grow at their ends. Only the map from ids to row numbers is in random order
(`capsa.stores.tables.id_map`). Totals are updated with each change (`capsa.stores.tables.totals`).
"""

from __future__ import annotations

from typing import Final

import apsw

from capsa.errors import FormatError, HomeError

CORRUPTION_ERRORS: Final = (apsw.CorruptError, apsw.NotADBError, LookupError, OverflowError, TypeError, ValueError)
"""Errors of a damaged index: SQLite notices some damage; the rest shows as rows that capsa never writes."""
ERRORS: Final = (apsw.Error, LookupError, OverflowError, TypeError, ValueError)
"""All exception types that using the index can raise, whether or not the index is damaged."""
VERSION: Final = 5

ID_TIERS: Final = ("names0", "names1", "names2", "names3")
"""The tables that map block ids to row numbers, from the smallest, which receives new ids, to the largest."""
NUMBER_BITS: Final = 33
"""How many low bits of a key in the id map hold a block's row number. The higher bits are a prefix of its id."""

SCHEMA: Final = """
CREATE TABLE segments (number INTEGER PRIMARY KEY, secret BLOB NOT NULL, frontier INTEGER NOT NULL,
    sealed INTEGER NOT NULL);
-- Each segment's live bytes, and the range of row numbers that includes every block that it has ever contained.
CREATE TABLE loads (segment INTEGER PRIMARY KEY, live INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER NOT NULL);

-- Segment 0 means that the block is not stored, but is claimed, pending or marked as damaged.
CREATE TABLE blocks (number INTEGER PRIMARY KEY, id BLOB NOT NULL, segment INTEGER NOT NULL, offset INTEGER NOT NULL,
    length INTEGER NOT NULL);
-- The key at which each tier of the id map continues its merge into the next tier.
CREATE TABLE folds (tier INTEGER PRIMARY KEY, swept INTEGER NOT NULL);
-- The bitmap that rules out unknown block ids.
CREATE TABLE presence (number INTEGER PRIMARY KEY, bits BLOB NOT NULL);
-- The blocks that are marked as damaged.
CREATE TABLE rot (number INTEGER PRIMARY KEY);
CREATE TABLE bin (number INTEGER PRIMARY KEY, since INTEGER NOT NULL);
CREATE TABLE pending (number INTEGER NOT NULL, claim BLOB NOT NULL, came INTEGER NOT NULL,
    PRIMARY KEY (number, claim)) WITHOUT ROWID;
CREATE INDEX pending_by_came ON pending (came);

-- Each owner's totals: the number and bytes of the stored blocks that their claim parts cover, the number of their
-- unreleased claims, and the bytes of their claim parts.
CREATE TABLE owners (owner INTEGER PRIMARY KEY, id BLOB NOT NULL UNIQUE, blocks INTEGER NOT NULL, size INTEGER NOT NULL,
    claims INTEGER NOT NULL, parts_size INTEGER NOT NULL);
CREATE TABLE totals (blocks INTEGER NOT NULL, size INTEGER NOT NULL, binned INTEGER NOT NULL,
    binned_size INTEGER NOT NULL);
INSERT INTO totals VALUES (0, 0, 0, 0);

-- A claim part's items are numbered consecutively: `item` is the first number, and `items` is their count.
-- Segment 0 means that the part's record is lost. Its claims stay in effect.
CREATE TABLE parts (part INTEGER PRIMARY KEY, digest BLOB NOT NULL UNIQUE, owner INTEGER NOT NULL,
    segment INTEGER NOT NULL, offset INTEGER NOT NULL, length INTEGER NOT NULL, item INTEGER NOT NULL,
    items INTEGER NOT NULL);
CREATE INDEX parts_by_owner ON parts (owner);
CREATE INDEX lost_parts ON parts (digest) WHERE segment = 0;
CREATE TABLE items (item INTEGER PRIMARY KEY, owner INTEGER NOT NULL, claim BLOB NOT NULL,
    retain_until INTEGER NOT NULL, released INTEGER NOT NULL);
CREATE INDEX items_by_claim ON items (owner, claim);
CREATE TABLE cover (number INTEGER NOT NULL, item INTEGER NOT NULL, PRIMARY KEY (number, item)) WITHOUT ROWID;
CREATE INDEX cover_by_item ON cover (item);
CREATE TABLE candidates (item INTEGER PRIMARY KEY);

-- The signed releases. Segment 0 means that the record is lost. Its claims stay released.
CREATE TABLE notes (note INTEGER PRIMARY KEY, digest BLOB NOT NULL UNIQUE, owner INTEGER NOT NULL,
    segment INTEGER NOT NULL, offset INTEGER NOT NULL, length INTEGER NOT NULL);
CREATE TABLE releases (owner INTEGER NOT NULL, claim BLOB NOT NULL, note INTEGER NOT NULL,
    PRIMARY KEY (owner, claim, note)) WITHOUT ROWID;

-- `open` says that unknown claims may have been lost. `recovered` is the Unix time at which the grace periods were
-- last restarted for that reason, or 0.
CREATE TABLE doubts (open INTEGER NOT NULL, recovered INTEGER NOT NULL);
INSERT INTO doubts VALUES (1, 0);
""" + "".join(f"CREATE TABLE {name} (key INTEGER PRIMARY KEY);\n" for name in ID_TIERS)


def is_covered(condition: str) -> str:
    """Return an SQL expression that tests whether a row of `blocks` is listed by a claim (pin) that meets a condition.

    `condition` is SQL on the claim's row in `items`. The newest row is tried first: thousands of older ones may be
    released.
    """
    return f"""((SELECT 1 FROM cover CROSS JOIN items USING (item) WHERE cover.number = blocks.number AND ({condition})
                 ORDER BY cover.item DESC LIMIT 1) IS NOT NULL)"""


def check_version(connection: apsw.Connection) -> bool:
    """Check the index's schema version, and return whether its tables already exist.

    Raises `HomeError` for a newer version, and `FormatError` for an older one.
    """
    version = int(connection.pragma("user_version"))
    if version > VERSION:
        raise HomeError("This store's index was written by a newer capsa.", "Update capsa on this computer.")
    if version not in (0, VERSION):
        raise FormatError("This store's index is of an older format.")
    return version == VERSION
