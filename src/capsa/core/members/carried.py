"""Sign the statements with which an owner's past comes along into another network."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from capsa.core.ids import NodeId, OwnerId
from capsa.core.keys import SigningKey
from capsa.core.members.choices import in_order
from capsa.core.members.roster import Roster
from capsa.core.members.statements import (
    FormerDevice,
    FormerNetwork,
    choose_copies,
    name_former_network,
    read_certificate,
)
from capsa.core.signatures import Signed, encode_signed


def carry_statements(
    owner: SigningKey, leaving: Roster, arriving: Roster, sequences: Mapping[NodeId, int], now: int
) -> list[Signed]:
    """Return an owner's `former` and `copies` statements for the network at which it arrives.

    `sequences` has the highest number of each device's catalog heads in the network that the owner leaves.
    """
    owner_id = OwnerId(owner.public)
    earlier = (_with_successors(former, leaving) for former in leaving.former_networks(owner_id))
    networks = [*earlier, _describe(owner_id, leaving, sequences, now)]
    numbers = _numbers_of_copies(owner_id, leaving, arriving.founding.copies)
    return [
        *(name_former_network(owner, arriving.network, former) for former in networks),
        *(
            choose_copies(owner, arriving.network, copies, created=created)
            for created, copies in enumerate(numbers, max(0, now - len(numbers)))
        ),
    ]


def _with_successors(former: FormerNetwork, roster: Roster) -> FormerNetwork:
    """Add the replacements of a former network's computers that were made only after the owner had left it."""
    devices = (
        replace(device, successor=roster.direct_successor_of(NodeId(read_certificate(device).device)) or b"")
        for device in former.devices
    )
    return replace(former, devices=tuple(devices))


def _describe(owner: OwnerId, roster: Roster, sequences: Mapping[NodeId, int], now: int) -> FormerNetwork:
    devices = []
    for node, certificates in sorted(roster.ledger.certificates.items()):
        if certificate := next((one for one in certificates if one.signer == owner), None):
            successor = roster.direct_successor_of(node) or b""
            signed = encode_signed(roster.ledger.signed[certificate.digest])
            name = roster.device_name(node) or certificate.body.name
            devices.append(FormerDevice(signed, name, sequences.get(node, 0), successor))
    return FormerNetwork(roster.network, now, tuple(devices))


def _numbers_of_copies(owner: OwnerId, leaving: Roster, founded: int) -> list[int]:
    """Return the defaults to choose, one after another, in a network that was founded with the default `founded`.

    A claim follows the owner's default only if its number was once the default (`capsa.core.members.choices`). So all
    earlier defaults are chosen again, and the last one stays in force.
    """
    choices = in_order(leaving.ledger.copy_choices.get(owner, ()))
    numbers = [leaving.founding.copies, *(choice.body.copies for choice in choices)]
    distinct = [*sorted(set(numbers) - {numbers[-1]}), numbers[-1]]
    return [] if distinct == [founded] else [max(1, number) for number in distinct]
