"""Format plans, the results of single seeds, and the summaries of many seeds as text."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from capsa.testing.swarm.accounts import Account
from capsa.testing.swarm.plans import Deed, Plan, Trouble
from capsa.testing.swarm.summary import Summary


def format_plan(plan: Plan) -> Iterator[str]:
    """Yield a line that describes the cluster, and a line for each action and fault."""
    homes = ", ".join(_home(plan, name) for name in plan.homes)
    yield f"{homes}; {plan.copies} copies besides the home's{', then a new device' * plan.recovers}"
    if plan.leaves:
        yield f"in the end {plan.leaves} is gone for good"
    events: list[Deed | Trouble] = [*plan.deeds, *plan.troubles]
    for event in sorted(events, key=lambda event: event.at):
        yield f"{event.at:8.3f} {event.home:<4} {_deed(event) if isinstance(event, Deed) else _trouble(event)}"


def _home(plan: Plan, name: str) -> str:
    facts = [f"of {owner}" for device, owner in plan.devices if device == name]
    facts += ["stores nothing"] * (name in plan.bare)
    facts += [f"lies: {', '.join(lies)}" for liar, lies in plan.liars if liar == name]
    return f"{name} ({'; '.join(facts)})" if facts else name


def _trouble(trouble: Trouble) -> str:
    return f"-- {trouble.befalls}"


def _deed(deed: Deed) -> str:
    facts = [f"bytes {deed.content} × {deed.size}"]
    facts += [f"copies {deed.copies}"] * (deed.copies is not None)
    facts += ["private"] * deed.private + ["no new version"] * (not deed.new_version) + ["no wait"] * (not deed.wait)
    facts += [f"retained for {deed.retain} s"] * bool(deed.retain)
    if deed.killed_after is not None:
        facts.append(f"killed after {deed.killed_after:.3f} s")
    return f"{deed.does} {deed.path} ({', '.join(facts)})"


def format_account(account: Account) -> str:
    """Return the result of a seed: one line, or several after a violation."""
    line = f"seed {account.seed}  schedule {account.schedule[:16]}  {account.cpu_seconds:.2f} CPU-s"
    return f"{line}\n  VIOLATED: {account.found}" if account.invariant else f"{line}  all invariants hold"


def format_summary(summary: Summary) -> Iterator[str]:
    """Yield the lines of a report on many seeds: totals, event counts and failed seeds."""
    seeds = max(1, summary.seeds)
    yield (
        f"{summary.seeds} seeds, {len(summary.failed)} of them with a violation; "
        f"{summary.cpu_seconds / seeds:.2f} CPU-s and {summary.homes / seeds:.1f} nodes each"
    )
    for title, counts in (
        ("planned", summary.deeds),
        ("took effect", summary.troubles),
        ("reached", summary.sometimes),
    ):
        yield f"{title}: {_counted(counts)}"
    if summary.never:
        yield f"NEVER REACHED, so that this campaign proves less than it should: {', '.join(summary.never)}"
    if summary.failed:
        yield f"failed: {' '.join(str(account.seed) for account in summary.failed)}"


def _counted(counts: Counter[str]) -> str:
    return ", ".join(f"{name} {count}" for name, count in counts.most_common()) or "nothing"
