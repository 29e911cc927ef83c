"""Formatting of a predicted data loss, for `capsa what-if` and for the prompts before irreversible actions."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import asdict

from capsa.api.results import Loss
from capsa.core.text.quantities import count_of, join, show_size
from capsa.frontends.cli.output import Json, safe_line, show_name
from capsa.frontends.cli.suggestions import fill

_WIDTH: Final = 79
_OWNERS_MAX: Final = 8


def warnings_of(loss: Loss | None, *, what: str = "file") -> list[str]:
    """Return a warning for each kind of data that would or might lose its last copy, or would have too few copies.

    This covers the owner's data and other members' data. `what` is the noun with which the owner's files are counted.
    """
    if loss is None:
        return []
    lost = [
        loss.lost and f"{count_of(loss.lost, what)} of yours",
        loss.older and count_of(loss.older, "older version"),
        loss.in_snapshots and f"{count_of(loss.in_snapshots, 'file')} that only snapshots show",
    ]
    others = (f"{show_size(one.size)} of {show_name(one.name, one.owner)}'s" for one in loss.others[:_OWNERS_MAX])
    silent = f"{join([*map(safe_line, loss.silent)]) or 'A computer'} did not answer"
    sentences = [
        any(lost) and f"No copy left: {', '.join(each for each in lost if each)}.",
        loss.unknown and f"{silent}, so the copies of {count_of(loss.unknown, what)} could not be checked.",
        loss.names and f"Among them: {', '.join(map(safe_line, loss.names))}.",
        loss.unlisted and f"Not known: the newest files of {count_of(loss.unlisted, 'computer')} of yours.",
        loss.metadata
        and not loss.endangered
        and (
            f"{silent}, so the copies of your catalog and snapshots could not be checked."
            if loss.silent
            else "No other computer that answers has a part of your catalog or of a snapshot. Run 'capsa repair' first."
        ),
        loss.others and f"Of other members' files, no other computer that answers has {', '.join(others)}.",
        loss.offloaded_short
        and f"Too few other computers stay for all copies of {count_of(loss.offloaded_short, 'file')} that this "
        "computer has no copy of (offloaded, or stored by a computer that was replaced). "
        "Invite another person, or run 'capsa offload --undo' to get a local copy.",
    ]
    return [each for each in sentences if each]


def paragraphs(sentences: Iterable[str]) -> str:
    """Word-wrap each text for the terminal, and join the texts with line breaks."""
    return "\n".join(fill(each, _WIDTH) for each in sentences)


def loss_as_json(loss: Loss) -> Json:
    """Convert a predicted data loss to the JSON object that `--json` prints."""
    nodes = [{"node": one.node, "owner": one.owner, "name": one.name, "zone": one.zone} for one in loss.nodes]
    return asdict(loss) | {"nodes": nodes, "safe": loss.safe}
