"""A node's figures as Prometheus reads them: its text format, version 0.0.4, and its rules for names."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from capsa import __version__
from capsa.api.health.figures import Figures

MEDIA_TYPE: Final = "text/plain; version=0.0.4"
_HEALTHS: Final = ("ok", "degraded", "alone")
_STATES: Final = ("alive", "suspect", "gone")
_ESCAPES: Final = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})


def write_metrics(figures: Figures) -> str:
    """Return the text that `/metrics` answers."""
    lines: list[str] = []

    def tell(name: str, meaning: str, *samples: tuple[dict[str, str], float]) -> None:
        kind = "counter" if name.endswith("_total") else "gauge"
        lines.extend((f"# HELP capsa_{name} {meaning}", f"# TYPE capsa_{name} {kind}"))
        lines.extend(f"capsa_{name}{_labels(labels)} {value}" for labels, value in samples)

    nodes = [({"node": node.node, "name": node.name}, node) for node in figures.nodes]
    tell("info", "The version of capsa that runs.", ({"version": __version__}, 1))
    tell("health", "1 for what 'capsa status' says.", *_one_of(_HEALTHS, "state", figures.health))
    tell("disk_failed", "1 if a write to the disk failed: nothing new is stored.", ({}, bool(figures.failure) + 0))
    tell("disk_full", "1 if the disk takes nothing new.", ({}, figures.full + 0))
    tell("disk_size_bytes", "Size of the disk that the home lies on.", ({}, figures.disk_size))
    tell("disk_free_bytes", "Free space of the disk that the home lies on.", ({}, figures.disk_free))
    tell("blocks", "Blocks stored on this computer.", ({}, figures.blocks))
    tell("stored_bytes", "Bytes of the blocks stored on this computer.", ({}, figures.bytes))
    tell("damaged_blocks", "Blocks on this computer that are damaged, and not yet mended.", ({}, figures.damaged))
    tell("capacity_bytes", "Bytes that this node stores for others at most.", ({}, figures.capacity))
    tell("capacity_used_bytes", "Bytes that this node stores for others.", ({}, figures.used))
    tell("missing_copies", "Copies of files stored here that are still to be made.", ({}, figures.missing_copies))
    tell("missing_copies_bytes", "Bytes still to be sent for missing copies.", ({}, figures.missing_bytes))
    states = [node.state for node in figures.nodes]
    tell("nodes", "Other nodes of the network.", *(({"state": one}, states.count(one)) for one in _STATES))
    silent = [(labels, node.silent_seconds) for labels, node in nodes if node.silent_seconds is not None]
    tell("node_silence_seconds", "Seconds since a node last answered.", *silent)
    tell("sent_bytes_total", "Bytes of blocks sent to a node.", *((labels, node.sent) for labels, node in nodes))
    tell("received_bytes_total", "Bytes of blocks from a node.", *((labels, node.received) for labels, node in nodes))
    return "\n".join(lines) + "\n"


def _one_of(all_: Iterable[str], label: str, which: str) -> Iterable[tuple[dict[str, str], int]]:
    return (({label: one}, int(one == which)) for one in all_)


def _labels(labels: dict[str, str]) -> str:
    told = ",".join(f'{name}="{value.translate(_ESCAPES)}"' for name, value in labels.items())
    return f"{{{told}}}" if told else ""
