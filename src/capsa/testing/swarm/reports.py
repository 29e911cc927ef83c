"""Format plans, the results of single seeds, and the summaries of many seeds as text."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from capsa.testing.swarm.plans import Action, Fault, Plan
from capsa.testing.swarm.results import RunResult
from capsa.testing.swarm.summary import Summary


def format_plan(plan: Plan) -> Iterator[str]:
    """Yield a line that describes the cluster, and a line for each action and fault."""
    homes = ", ".join(_home(plan, name) for name in plan.homes)
    yield f"{homes}; {plan.copies} copies besides the home's{', then a new device' * plan.recovers}"
    if plan.leaves:
        yield f"in the end {plan.leaves} is gone for good"
    events: list[Action | Fault] = [*plan.actions, *plan.faults]
    for event in sorted(events, key=lambda event: event.at):
        yield f"{event.at:8.3f} {event.home:<4} {_action(event) if isinstance(event, Action) else _fault(event)}"


def _home(plan: Plan, name: str) -> str:
    facts = [f"of {owner}" for device, owner in plan.devices if device == name]
    facts += ["stores nothing"] * (name in plan.bare)
    facts += [f"lies: {', '.join(lies)}" for liar, lies in plan.liars if liar == name]
    return f"{name} ({'; '.join(facts)})" if facts else name


def _fault(fault: Fault) -> str:
    return f"-- {fault.kind}"


def _action(action: Action) -> str:
    facts = [f"bytes {action.content} × {action.size}"]
    facts += [f"copies {action.copies}"] * (action.copies is not None)
    facts += (
        ["private"] * action.private + ["no new version"] * (not action.new_version) + ["no wait"] * (not action.wait)
    )
    facts += [f"retained for {action.retain} s"] * bool(action.retain)
    if action.killed_after is not None:
        facts.append(f"killed after {action.killed_after:.3f} s")
    return f"{action.kind} {action.path} ({', '.join(facts)})"


def format_result(result: RunResult) -> str:
    """Return the result of a seed: one line, or several after a violation."""
    line = f"seed {result.seed}  schedule {result.schedule[:16]}  {result.cpu_seconds:.2f} CPU-s"
    return f"{line}\n  VIOLATED: {result.found}" if result.invariant else f"{line}  all invariants hold"


def format_summary(summary: Summary) -> Iterator[str]:
    """Yield the lines of a report on many seeds: totals, event counts and failed seeds."""
    seeds = max(1, summary.seeds)
    yield (
        f"{summary.seeds} seeds, {len(summary.failed)} of them with a violation; "
        f"{summary.cpu_seconds / seeds:.2f} CPU-s and {summary.homes / seeds:.1f} nodes each"
    )
    for title, counts in (
        ("planned", summary.actions),
        ("took effect", summary.faults),
        ("reached", summary.rare_events),
    ):
        yield f"{title}: {_counted(counts)}"
    if summary.never:
        yield f"NEVER REACHED, so that this campaign proves less than it should: {', '.join(summary.never)}"
    if summary.failed:
        yield f"failed: {' '.join(str(result.seed) for result in summary.failed)}"


def _counted(counts: Counter[str]) -> str:
    return ", ".join(f"{name} {count}" for name, count in counts.most_common()) or "nothing"
