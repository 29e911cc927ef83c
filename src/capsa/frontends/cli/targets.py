"""Options and messages about targets, which `target`, `backup` and `recover` share."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, cast

from capsa.core.health.targets import describe_contents
from capsa.core.text.quantities import count_of, show_size
from capsa.frontends.cli.output import Json, Screen, safe_line

if TYPE_CHECKING:
    from capsa.api.targets.addresses import BucketArguments
    from capsa.api.targets.outcomes import TargetUpdate
    from capsa.api.targets.tasks import AddedTarget


def add_bucket_options(parser: ArgumentParser) -> None:
    """Add the options that say how a target's bucket is reached."""
    parser.add_argument("--endpoint", metavar="URL", help="URL of the S3 service (default: Amazon)")
    parser.add_argument("--region", metavar="NAME", help="region of the bucket, if the service needs one")
    parser.add_argument("--credentials", metavar="FILE", help="file with the bucket's access key")


def bucket_arguments_of(options: Namespace) -> BucketArguments:
    names = ("endpoint", "region", "credentials")
    return cast("BucketArguments", {name: value for name in names if (value := getattr(options, name))})


def show_added(added: AddedTarget, screen: Screen) -> None:
    """Announce a newly added backup target, and print any warnings about it."""
    target = added.target
    if added.new:
        so_far = f" That includes the {show_size(added.size)} that are stored already." if added.size else ""
        screen.note(
            safe_line(f"All backups of this computer go to the target {target.name} from now on, encrypted.{so_far}")
        )
        screen.document({"target": target})
    for warning in added.warnings:
        screen.warn(warning)
    if target.same_disk and target.present:
        screen.warn(f"{target.name} is on the same disk as your files, so it does not protect them if that disk fails.")


def show_updates(updates: Sequence[TargetUpdate], wanted: Collection[str], screen: Screen) -> None:
    """Print the result of updating each backup target.

    An absent target gets a warning only if its id is in `wanted`.
    """
    for one in updates:
        for warning in one.warnings:
            screen.warn(warning)
        if one.state == "current":
            facts = [f"{show_size(one.copied)} written"]
            facts += [f"{count_of(one.repaired, 'damaged block')} replaced"] * bool(one.repaired)
            facts += [f"{count_of(one.corrected_sectors, 'bad sector')} corrected"] * bool(one.corrected_sectors)
            facts += [f"{show_size(one.freed)} freed"] * bool(one.freed)
            unplug = " It can be unplugged." if one.is_disk and not one.same_disk else ""
            screen.say(safe_line(f"{one.name} has {_what_it_has(one)}: {', '.join(facts)}.{unplug}"))
            if one.parity_advice:
                screen.say(safe_line(one.parity_advice))
        elif one.state == "absent" and one.id not in wanted:
            screen.say(
                safe_line(f"{one.name} is {_absence_of(one)}; the next backup or sync that finds it updates it.")
            )
        else:
            screen.warn(f"{one.failure} The update of {one.name} is not complete. {one.advice}".strip())
            if one.parity_advice:
                screen.warn(one.parity_advice)


def show_checks(updates: Sequence[TargetUpdate], screen: Screen) -> None:
    """Say what `verify` or `repair` found on each target."""
    for one in updates:
        for warning in one.warnings:
            screen.warn(warning)
        if one.state == "current":
            replaced = f"; {count_of(one.repaired, 'damaged block')} replaced" if one.repaired else ""
            same_disk = ", but is on the same disk as your files" if one.same_disk else ""
            screen.say(safe_line(f"{one.name} was checked and has {_what_it_has(one)}{same_disk}{replaced}."))
        elif one.state == "absent":
            screen.say(safe_line(f"{one.name} is {_absence_of(one)}, and was not checked."))
        else:
            screen.warn(f"{one.failure} {one.advice}".strip())


def _absence_of(update: TargetUpdate) -> str:
    return "not plugged in" if update.is_disk else "out of reach"


def _what_it_has(update: TargetUpdate) -> str:
    return describe_contents(
        lacks_snapshots=bool(update.elsewhere),
        may_lack_inherited=update.may_lack_inherited,
        lacks_other_computers=update.lacks_other_computers,
        silent_servers=update.silent_servers,
    )


def without_empty(fields: Json, *names: str) -> Json:
    """Return a JSON object without those of the named fields that are empty.

    This keeps fields about targets out of the output of a computer that has none.
    """
    return {name: value for name, value in fields.items() if value or name not in names}
