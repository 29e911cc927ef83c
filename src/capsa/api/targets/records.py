"""Read which targets the owner's other computers have recorded. `capsa.api.backup.targets` writes the record."""

from __future__ import annotations

from capsa.advice import Advice
from capsa.api.home.connection import CommandContext
from capsa.api.results import OtherTarget
from capsa.api.targets.listing import ask_targets
from capsa.client.snapshots.settings import read_targets_records
from capsa.core.ids import NodeId, format_id
from capsa.core.targets.record import advise_on_target, find_other_targets


async def list_other_targets(connection: CommandContext, devices: frozenset[NodeId]) -> tuple[OtherTarget, ...]:
    """Return the targets of these computers of the owner that this computer does not use."""
    records = await read_targets_records(connection.link, await connection.contents(), devices)
    if not records:
        return ()
    roster, own = await connection.roster(), {line.id for line in await ask_targets(connection)}
    successors, others = {device: roster.successor_of(device) for device in records}, []
    for target, device, state in find_other_targets(records, connection.home.node, own, roster.nodes, successors):
        computer = roster.device_name(device) or format_id(device)[:12]
        sentence, advice = f"The target {target.name} of {computer} is no longer updated.", advise_on_target(target)
        if state == "elsewhere":
            sentence, advice = f"{target.name} is a target of {computer}, not of this computer.", Advice()
        others.append(
            OtherTarget(target.id, target.name, target.typed_location, computer, state, sentence, advice.text, advice)
        )
    return tuple(others)
