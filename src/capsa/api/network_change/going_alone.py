"""Leave a network for a new one without other members, and go on backing up to this computer's targets."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.copies.departure import sign_own_revocation
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_status import ask_status
from capsa.api.members.guest import ask_as_guest, direct_addresses
from capsa.api.members.loss import predict_loss, rescue, try_read_copies
from capsa.api.members.network import ask_balance, make_contact_card
from capsa.api.network_change.change import FindDestination
from capsa.api.network_change.conversion import Destination, LocalData
from capsa.api.network_change.obstacles import check_only_computer, check_store
from capsa.api.results import Loss, OwnerBalance
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.api.targets.listing import ask_targets
from capsa.api.targets.tasks import update_targets
from capsa.client.catalog.current import ask_heads
from capsa.client.scan.jobs import Progress, ignore_progress
from capsa.core.catalog.heads import Head
from capsa.core.control.targets import TargetLine
from capsa.core.ids import NodeId, format_id
from capsa.core.keys import DeviceKey, OwnerKeys
from capsa.core.members import statements
from capsa.core.members.former import NetworkIdentity
from capsa.core.members.roster import Roster
from capsa.core.members.secrets import SECRET_SIZE
from capsa.core.messages import Sync
from capsa.core.signatures import encode_signed
from capsa.errors import CapsaError, RefusedError
from capsa.node.members.identity import GuestIdentity
from capsa.runtime import Entropy
from capsa.suppression import suppress_and_log

_NONCE_SIZE: Final = 16
_FAREWELL_SECONDS: Final = 10.0


class OwnData(Struct, frozen=True):
    """Whether the owner's needed data would all be left without the other members."""

    loss: Loss | None
    """What only other members have, or may have; None if that could not be found out."""
    unchecked: Sequence[TargetLine]
    """The targets that have data which this computer lacks, but that could not be checked."""
    checked: LocalData
    """The data for which this result holds."""

    @property
    def is_safe(self) -> bool:
        return self.loss is not None and self.loss.safe and not self.unchecked


@dataclass(frozen=True, slots=True, repr=False)
class Farewell:
    """This computer's revocation in the network that it leaves, with all that is needed to deliver it afterwards."""

    guest: GuestIdentity
    addresses: Sequence[str]
    revocation: bytes

    async def send(self) -> bool:
        """Tell the members that answer that this computer has left, and return whether there were any.

        A member that has heard it ends the connection instead of answering, and refuses this computer from then on.
        """
        ask = partial(ask_as_guest, self.guest, self.addresses, seconds=_FAREWELL_SECONDS)
        for told in range(len(self.addresses) + 1):
            if await ask(Sync()) is None:
                return told > 0
            await ask(Sync(statements=(self.revocation,)))
        return False


async def check_can_go_alone(connection: CommandContext) -> None:
    """Raise `RefusedError` if this computer cannot change networks, or if there is nobody to leave."""
    home, roster = connection.home, await connection.roster()
    check_only_computer(roster, home.owner, home.node)
    check_store(is_in_bucket=(await ask_status(connection.link)).bucket is not None)
    if roster.members == {home.owner} and roster.owner_of(home.node) is not None:
        raise RefusedError("You are the only member of your network already, so nothing was done.")


async def secure_own_data(connection: CommandContext, progress: Progress = ignore_progress) -> OwnData:
    """Read the copies that stay, fetch what only other members have intact, and report what is still lacking.

    A target counts only if it could be read now. Targets are read only if this computer lacks some data.
    """
    was_read = await try_read_copies(connection, progress)
    updates = await update_targets(connection, progress=progress)
    others = {node for node in (await connection.roster()).nodes if node != connection.home.node}
    updated = set[str]()
    checked, loss = await _ask_local_data(connection), await _predict(connection, others, updated)
    if updates and (loss is None or not loss.safe or any(line.only_there for line in await ask_targets(connection))):
        updates = await update_targets(connection, check=True, progress=progress)
        updated = {update.id for update in updates if update.state == "current"}
        checked, loss = await _ask_local_data(connection), await _predict(connection, others, updated)
    if loss is not None and not loss.safe:
        await rescue(connection.link, others, progress)
        checked, loss = await _ask_local_data(connection), await _predict(connection, others, updated)
    unchecked = [line for line in await ask_targets(connection) if line.only_there and line.id not in updated]
    return OwnData(loss if was_read else None, unchecked, checked)


async def _ask_local_data(connection: CommandContext) -> LocalData:
    signed_heads = await ask_heads(connection.link, may_be_stale=True)
    heads = (Head.parse(signed, connection.home.network) for signed in signed_heads)
    return LocalData.of(heads, (await ask_balance(connection)).here)


async def _predict(connection: CommandContext, others: set[NodeId], targets: set[str]) -> Loss | None:
    with suppress_and_log(CapsaError, reason="The result says that the loss is unknown."):
        loss = await predict_loss(connection, others, only_targets=targets)
        # The other members' computers go on, so only the owner's data is at stake.
        return replace(loss, others=(), offloaded_short=0)
    return None


async def find_held_for_others(connection: CommandContext) -> list[OwnerBalance]:
    """Return the other members for whom this computer stores data."""
    return [member for member in (await ask_balance(connection)).owners if member.kept_for]


async def can_hand_over(connection: CommandContext, held: Sequence[OwnerBalance]) -> bool:
    """Whether another computer could take any of these members' copies. A computer cannot take its own data."""
    others = [owner for node, owner in (await connection.roster()).nodes.items() if node != connection.home.node]
    return any([format_id(owner) for owner in others] != [member.owner] for member in held)


async def prepare_farewell(connection: CommandContext) -> Farewell | None:
    """Sign this computer's revocation without publishing it; None if the computer is no member any more.

    It is sent only after the change of networks, so that a failure cannot leave this computer without any network.
    """
    home, roster = connection.home, await connection.roster()
    if roster.owner_of(home.node) is None:
        return None
    card = await make_contact_card(connection)
    own = {address for member in card.members if member.node == home.node for address in member.addresses}
    addresses = [address for address in direct_addresses(card) if address not in own]
    guest = GuestIdentity(home.device(), card, roster.proof(home.node))
    return Farewell(guest, addresses, await sign_own_revocation(connection))


def founding_by(keys: OwnerKeys) -> FindDestination:
    """Return the function with which `change_network` founds a network for this computer alone."""

    async def found(home: DataDirectory, roster: Roster) -> Destination:
        return found_own_network(keys, home.device(), roster, SystemEntropy(), int(SystemClock().now()))

    return found


def found_own_network(keys: OwnerKeys, device: DeviceKey, leaving: Roster, entropy: Entropy, now: int) -> Destination:
    """Found a network with the names and the default number of copies of the network that the owner leaves."""
    founding = statements.found(
        keys.signing,
        nonce=entropy.take(_NONCE_SIZE),
        created=now,
        name=leaving.given_name(keys.owner),
        copies=leaving.founding.copies,
    )
    network = statements.network_id(founding)
    certificate = statements.certify(keys.signing, device, network, created=now, name=leaving.device_name(device.node))
    signed = (encode_signed(founding), encode_signed(certificate))
    return Destination(NetworkIdentity(network, entropy.take(SECRET_SIZE), signed, ()))
