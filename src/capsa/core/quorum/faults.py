"""Tell the owner why there is no quorum, and what helps."""

from __future__ import annotations

from capsa.advice import Advice, advise, at_terminal


def describe_missing_quorum(silent: str, restored: str, *, is_first: bool, is_pair: bool) -> str:
    """Return the sentence that says why there is no quorum.

    `silent` names the listed hosts that do not answer, and `restored` those that were restored from a backup.
    `is_first` says that no hosts have been confirmed yet, and `is_pair` that only programs need the quorum.
    """
    if not silent:
        return "There is no quorum: the remaining hosts are no majority of the former hosts."
    if is_first:
        return f"There is no quorum yet: all hosts must be on together once, and no answer comes from {silent}."
    if restored:
        return (
            f"There is no quorum: the data directory of {restored} was copied or restored, so all hosts must answer "
            f"once, and no answer comes from {silent}."
        )
    if is_pair:
        return (
            f"There is no quorum: programs can write only while both servers are on, and no answer comes from {silent}."
            " Commands and backups still work."
        )
    return f"There is no quorum: a majority of your hosts is needed, and no answer comes from {silent}."


def advise_on_missing_quorum() -> Advice:
    """Return what the owner can do if there is no quorum."""
    restore = advise(
        "Start or reconnect the other hosts. If they are lost, run `capsa revoke NAME --override-quorum` for each.",
        web="Start or reconnect the other hosts.",
    )
    return restore + advise_on_eventual_consistency()


def advise_on_eventual_consistency() -> Advice:
    """Return how the owner gets at the files without a quorum."""
    return at_terminal(
        'To use what this host knows until the others are back, set consistency = "eventual" in capsa.toml for that '
        "time, and restart its node."
    )
