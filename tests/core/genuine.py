"""One genuine thing of each kind that is signed or sealed, or given away as text: what is damaged, or made up anew."""

from __future__ import annotations

from typing import Final

from capsa.core.catalog.heads import Head, HeadRef, make_head
from capsa.core.catalog.pages import PageRef
from capsa.core.claims import ClaimItem, ClaimPart, ReleaseNote, make_part, make_receipt, make_release
from capsa.core.ids import BlockId, ClaimId, NetworkId
from capsa.core.keys import OwnerKeys
from capsa.core.members.cards import Contact, ContactCard, Invite, make_card
from capsa.core.members.statements import NodeRecord, record
from capsa.core.signatures import Signed
from tests.core.cast import NOW, Cast, seed

CAST: Final = Cast("olga")
"""Olga founded the network; Anna is a member, and Ben was one."""
CAST.bring("olga", "anna")
CAST.bring("anna", "ben")
CAST.revoke("anna", CAST.owner("ben"), keeps=(seed("something that stays"),))
NETWORK: Final[NetworkId] = CAST.network

VALUES: Final = NodeRecord(
    CAST.owner("anna"), ("tcp://192.0.2.7:4747",), 2 * 10**11, 10**11, "attic", False, 5, "anna's laptop"
)
RECORD: Final[Signed] = record(CAST.device("anna"), NETWORK, VALUES)

KEYS: Final = OwnerKeys.from_entropy(seed("entropy"))
"""Of an owner who signs heads, claims and releases."""
IDS: Final = tuple(BlockId(seed(f"block {number}")) for number in range(3))
CLAIMS: Final = tuple(ClaimId(seed(f"claim {number}")[:16]) for number in range(3))
PART: Final[ClaimPart] = make_part(
    KEYS.signing,
    NETWORK,
    CAST.node("anna"),
    1,
    [ClaimItem(CLAIMS[0], 3, NOW, IDS[:2], (1_048_593, 700)), ClaimItem(CLAIMS[1], 0, 0, IDS[2:], (17,))],
)
RELEASE: Final[ReleaseNote] = make_release(KEYS.signing, NETWORK, CLAIMS)
NONCE: Final = bytes(range(16))
RECEIPT: Final = make_receipt(CAST.device("olga"), NETWORK, PART.digest, IDS, NONCE)

ROOT: Final = PageRef(IDS[0], seed("key of the root"), CLAIMS[2])
HEAD: Final[Head] = make_head(
    KEYS,
    NETWORK,
    device=CAST.node("anna"),
    sequence=7,
    lamport=12,
    previous=HeadRef(6, seed("head 6")),
    root=ROOT,
    entries=300,
    complete=HeadRef(4, seed("head 4")),
    seen={CAST.node("olga"): 3, CAST.node("ben"): 9},
    created=NOW,
)

CARD: Final[ContactCard] = make_card(
    CAST.founding,
    seed("secret"),
    (Contact(CAST.node("olga"), CAST.owner("olga"), ("tcp://192.0.2.7:4747", "tcp://[2001:db8::1]:4747")),),
)
INVITE: Final = Invite(CARD, CAST.invite("olga", "carl", expires=NOW + 172_800), seed("invite olga carl"))
