"""Check a joiner's invite, join grant and certificate: whether admission would make it a member.

A joiner's session serves admission only. Over it, the joiner sends its invite, its join grant and its device's
certificate. The node then countersigns, and remembers that the invite is used.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from capsa.core.encoding import encode
from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.roster import Roster
from capsa.core.members.statements import (
    KIND_ADMISSION,
    Admission,
    Body,
    Certificate,
    Grant,
    digest,
    read_statement,
    verify_statement,
)
from capsa.core.signatures import Signed
from capsa.errors import FormatError, NotMemberError, RefusedError

JOINER_STATEMENTS_MAX: Final = 3


class JoinRequest(Struct, frozen=True):
    """A validated request of an owner and its device to join the network."""

    owner: OwnerId
    node: NodeId
    join_digest: bytes
    one_time: bytes
    """The one-time public key of the invite."""
    admitted: bool
    """Whether the owner and the device are already members, as after a repeated request."""


def check_joiner(roster: Roster, statements: Sequence[Signed], now: int, *, admitter: NodeId) -> JoinRequest:
    """Validate a request to join the network, which the node `admitter` has received. A repeat is harmless.

    The statements come from a stranger and are verified here: exactly one invite, one join grant and one certificate,
    in any order. Raises `FormatError` or `SignatureError` if they are invalid, `NotMemberError` if they do not lead to
    membership, `RefusedError` if another owner used the invite or `admitter` cannot admit.
    """
    if len(statements) > JOINER_STATEMENTS_MAX:
        raise FormatError(f"A joiner brings more than {JOINER_STATEMENTS_MAX} statements.")
    for statement in statements:
        verify_statement(statement, roster.network)
    bodies = [(statement, read_statement(statement)) for statement in statements]
    grants = [(statement, body) for statement, body in bodies if isinstance(body, Grant)]
    invite_statement, invite = _only([(statement, body) for statement, body in grants if body.one_time])
    join_statement, join = _only([(statement, body) for statement, body in grants if not body.one_time])
    certified, certificate = _only([(statement, body) for statement, body in bodies if isinstance(body, Certificate)])
    owner, node = OwnerId(join.subject), NodeId(certificate.device)
    if join_statement.signer != invite.subject or certified.signer != owner:
        raise NotMemberError("The invite, the join and the device certificate do not match.")

    # Any stranger who knows the network's secret can send this, so the whole roster is evaluated only for
    # a valid invite.
    may_be_in = roster.may_know(owner, digest(join_statement)) and not roster.is_banned(owner, statements)
    if may_be_in and roster.supposing(statements).owner_of(node) == owner:
        return JoinRequest(owner, node, digest(join_statement), invite.subject, admitted=True)
    if roster.users_of(invite.subject) - {owner}:
        raise RefusedError("This invite was already used.", "Ask for a new one.")
    if any(expires and now > expires for expires in (invite.expires, join.expires)):
        raise NotMemberError("This invite has expired.", "Ask for a new one.")
    if roster.owner_of(admitter) is None:
        raise RefusedError("This node is not a member, and cannot admit others.", "Ask another node.")
    if roster.is_banned(owner, statements):
        raise NotMemberError("This owner was revoked.", "Join as a new member, with new recovery words.")
    if not roster.is_valid_invite(invite_statement):
        raise NotMemberError("This invite does not come from a member who may invite.", "Ask for a new one.")
    supposed = _supposed_admission(roster, admitter, digest(join_statement), owner, now)
    outcome = roster.supposing((*statements, supposed))
    if outcome.owner_of(node) != owner:
        raise NotMemberError(
            "Invalid invite: its signatures do not lead to the network's founder.", "Ask for a new one."
        )
    # This raises if the new member would be unable to prove its membership to other nodes.
    outcome.proof(node)
    return JoinRequest(owner, node, digest(join_statement), invite.subject, admitted=False)


def is_among(name: str, names: Iterable[str]) -> bool:
    """Whether a name matches one of the given names, ignoring case and spaces. An empty name never matches."""

    def plain(name: str) -> str:
        return "".join(unicodedata.normalize("NFKC", name).casefold().split())

    return bool(plain(name)) and plain(name) in map(plain, names)


def _only[B: Body](found: list[tuple[Signed, B]]) -> tuple[Signed, B]:
    if len(found) != 1:
        raise NotMemberError("A joiner must bring one invite, one join and one device certificate.")
    return found[0]


def _supposed_admission(roster: Roster, admitter: NodeId, join_digest: bytes, owner: OwnerId, now: int) -> Signed:
    """Return an unsigned, hypothetical admission, to test whether admitting the joiner would make it a member."""
    return Signed(KIND_ADMISSION, roster.network, admitter, encode(Admission(join_digest, owner, now)), b"")
