"""`capsa revoke`: remove a member or a device from the network.

The exit status is 7 if you are not permitted to revoke that member or computer. Repeating the command changes nothing.
`--stolen` revokes immediately, and reports the losses afterwards. Otherwise, if some last copies cannot be fetched, the
result depends on how you ran the command:

- At a terminal: It exits with status 7, unless the question that you confirmed had already named that loss.
- With `--yes`: It revokes, names the loss on stderr, and exits with status 0.
- With `--if-safe`: It does not revoke, and exits with status 7.

On a server, the exit status is also 7 if the remaining hosts would have no quorum, unless you give
`--now`, `--stolen` or `--override-quorum`. With the last option, it is 6 if a remaining host does not answer.

JSON:

- `revoked`, `name`, `owner`, `device`: The id, name and owner of what was revoked, and whether it is a computer rather
  than a member.
- `changed`: Whether the command changed anything.
- `members[]`, `devices[]`: The members and computers that are now excluded, in the form of `members`.
- `inviters`: The other inviters through whom the owner remains a member.
- `told`: The number of nodes that know of the revocation.
- `loss`: The lost files in the form of `what-if`, or null.
- `fetched`, `hindrance`: The bytes that were fetched, and the reason why not everything could be fetched.
- `secret{number, taken, outdated}`: With `--stolen`: the new secret's state as in `rotate`, or null.
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from capsa.api.members.revoke import Revocation, revoke
from capsa.api.members.roster import has_other_nodes
from capsa.api.members.rotation import Rotation
from capsa.core.members.names import ID_SHOWN
from capsa.core.quorum.faults import advise_on_missing_quorum
from capsa.core.text.quantities import count_of, show_size
from capsa.core.text.times import show_moment
from capsa.errors import NoQuorumError, RefusedError, UsageError
from capsa.frontends.cli.commands.members import member_as_json
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.keys.prompts import can_prompt, confirm
from capsa.frontends.cli.losses import loss_as_json, paragraphs, warnings_of
from capsa.frontends.cli.options import add_passphrase_options
from capsa.frontends.cli.output import Json, Screen, and_more, safe_line, show_name
from capsa.frontends.cli.start import connect_command
from capsa.frontends.cli.suggestions import fill

EXPLANATION: Final = (
    "A revoked device can no longer connect to any member. Revoking a member revokes all of that member's devices. "
    "The command shows who and what is affected, and asks for confirmation first. If the affected computers hold the "
    "last copies of any of your files, those copies are fetched first. Files that cannot be fetched are listed. With "
    "--yes, those files are lost, unless you also give --if-safe.\n\n"
    "The network's leader (the founder, until another member takes over) can revoke any other member. Members can "
    "revoke the people whom they invited, and their own devices. People whom a revoked member invited remain members, "
    "unless you give --with-invitees."
)
EXAMPLES: Final = (
    ("capsa revoke laptop", "revoke one of your devices that was lost or sold"),
    ("capsa revoke laptop --stolen", "revoke a stolen device, and change the network secret"),
    ("capsa revoke Ben", "end Ben's membership"),
    ("capsa revoke Ben --with-invitees", "revoke Ben and everybody who joined through Ben"),
)
_NOBODY_TOLD: Final = (
    "No other node was reached. Keep 'capsa up' running until one is: only then does this take effect."
)
_WIDTH: Final = 79
_NAMED_MAX: Final = 8
_ADVICE: Final = (
    "The thief can no longer connect to any member with this device, nor fetch a file from one.",
    "The thief can still:",
    "- read what is on its disk, if the disk is not encrypted or was unlocked: files that were stored there, were "
    "open, or passed through its memory.",
    "- do everything as you, if its capsa keys had no passphrase or the thief learns it. Then have the network's "
    "leader revoke you, and join again with new recovery words. If you lead it, see 'capsa help succession'.",
    "- join the network with an unused invite that is stored there, until the invite expires. 'capsa members' shows "
    "who joined.",
    "- use your shared access keys, if its capsa keys were unlocked. Remove them with 'capsa access remove'.",
    "- see the names and addresses of members, and the old network secret. A node answers a connection with that "
    "secret, and then closes it.",
    "A cap that is stored there lets any member who obtains it read its file, and the thief too if the file's blocks "
    "are on that disk. To invalidate a cap, fetch the file, remove it with 'capsa rm', and store it again with "
    "--private.",
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("name", metavar="OWNER|DEVICE", help="a name or id, as 'capsa members' shows it")
    parser.add_argument(
        "--with-invitees", action="store_true", help="also revoke everybody who joined through this member"
    )
    parser.add_argument(
        "--stolen", action="store_true", help="also change the network secret, and list the remaining steps"
    )
    parser.add_argument("--now", action="store_true", help="do not look for last copies or fetch them first")
    parser.add_argument("--if-safe", action="store_true", help="refuse if any of your files might be lost")
    parser.add_argument(
        "--override-quorum",
        action="store_true",
        help="let the remaining hosts form a quorum although the majority is lost; the latest writes may be lost",
    )
    parser.add_argument("--yes", "-y", action="store_true", help="do not ask for confirmation")
    add_passphrase_options(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Show the consequences of revoking a member or a device, ask for confirmation, and revoke."""
    if options.if_safe and (options.now or options.stolen):
        raise UsageError(
            "--if-safe cannot be combined with --now or --stolen, which skip the check for last copies.",
            "Leave out one of them.",
        )
    async with connect_command(options, keys=True, members=True) as context:
        now, lose = options.now or options.stolen, 0 if options.if_safe else None
        revoking = partial(
            revoke, context, with_invitees=options.with_invitees, override_quorum=options.override_quorum
        )
        found = await revoking(options.name, preview=True, now=True)
        if options.stolen and not found.device:
            raise UsageError("--stolen is for a device.", "Name the stolen one: 'capsa members' lists yours.")
        if found.changed and not options.yes:
            if not now and can_prompt():
                screen.note("Looking for last copies; --now skips this.")
                found = await revoking(found.subject, preview=True)
            await confirm(
                f"{explain(found, now=now)}\nRevoke {_who(found)}?",
                context.workers,
                unasked=RefusedError(
                    "Nothing was revoked: there is no terminal to ask for confirmation.", "Give --yes."
                ),
                declined=RefusedError("Nothing was revoked.", "Answer y to revoke, or give --yes."),
            )
            # The user accepted only the loss that the question named.
            if found.loss is not None and lose is None:
                lose = found.loss.endangered - found.loss.fetchable
        shown = {device.node for device in found.devices}
        with Progress(screen, "check and fetch copies") as progress:
            async with progress.watching(context):
                done = await revoking(found.subject, shown=shown, now=now, lose=lose, progress=progress)
        if done.changed or not options.override_quorum:
            _show_result(done, screen)
        if done.changed and not done.told and not options.override_quorum and await has_other_nodes(context):
            screen.note(_NOBODY_TOLD)
        if options.override_quorum and not done.quorum_fault:
            screen.say("The remaining hosts now form a quorum by themselves.")
        # This is a separate step, so that the revocation is reported even if the secret cannot be changed.
        if options.stolen:
            after = await revoking(found.subject, stolen=True)
            done = replace(done, secret=after.secret, loss=after.loss)
    if warnings := warnings_of(done.loss):
        screen.note(paragraphs([*warnings, *filter(None, [done.hindrance])]))
    elif done.loss is None and done.devices and not options.now:
        screen.note("Your files could not be checked. Run 'capsa verify'.")
    screen.document(_as_json(done) | ({"secret": _rotation_as_json(done.secret)} if options.stolen else {}))
    if options.stolen:
        _advise_after_theft(screen, done.secret)
    if done.quorum_fault:
        error = NoQuorumError(done.quorum_fault, advise_on_missing_quorum())
        if options.override_quorum:
            raise error
        screen.note(f"{error.message} {error.hint}")


def _show_result(done: Revocation, screen: Screen) -> None:
    if not done.changed:
        screen.say(f"Nothing changes: {_who(done)} was revoked before.")
        return
    if done.fetched:
        screen.say(f"Fetched the last copies of {show_size(done.fetched)} of your files to this computer.")
    told = f" {count_of(done.told, 'other node')} told; the rest learn it from them." if done.told else ""
    screen.say(paragraphs([f"Revoked {_who(done)}.{told}"]))


def explain(found: Revocation, *, now: bool = False) -> str:
    """Describe for the confirmation prompt who is affected by a revocation, and which files may be lost."""
    sentences = _device_consequences(found) if found.device else _member_consequences(found)
    loss = found.loss
    sentences += warnings_of(loss)
    if loss is None and found.devices:
        sentences.append(f"Your files {'are not' if now else 'could not be'} checked first: last copies may be lost.")
    if loss and loss.safe:
        sentences.append("All your files have a copy elsewhere.")
    if loss and loss.fetchable:
        size = show_size(loss.fetchable_size)
        sentences.append(f"{count_of(loss.fetchable, 'file')} of yours ({size}) will be fetched here first.")
    if loss and (rest := loss.endangered - loss.unlisted - loss.fetchable):
        will = "may" if loss.unknown else "will"
        sentences.append(f"{count_of(rest, 'file')} of yours cannot be fetched now, and {will} be lost for good.")
    return paragraphs(sentences)


def _device_consequences(found: Revocation) -> list[str]:
    [device] = found.devices or (None,)
    seen = f", last seen {show_moment(device.seen.timestamp())}" if device is not None and device.seen else ""
    return [
        f"Your computer {_name_of(found)} ({found.subject[:ID_SHOWN]}{seen}) can no longer connect to any member. You "
        "remain a member, and files that you stored from it stay yours.",
        *_lost_copies_warning(found),
        "This cannot be undone. To use that computer again, delete its data directory, then run 'capsa recover' on it.",
    ]


def _member_consequences(found: Revocation) -> list[str]:
    name, sentences = _name_of(found), list[str]()
    if found.leaving:
        leaving = _list([one.name or one.owner[:ID_SHOWN] for one in found.leaving])
        sentences.append(f"No longer {'a member' if len(found.leaving) == 1 else 'members'}: {leaving}.")
    if found.devices:
        devices = _list([one.name or one.node[:ID_SHOWN] for one in found.devices])
        sentences.append(f"{count_of(len(found.devices), 'computer')} can no longer connect: {devices}.")
    if found.inviters:
        sentences.append(f"{name} remains a member until revoked by {_list(found.inviters)}, too.")
    if found.staying:
        stay = "stays" if found.staying == 1 else "stay"
        sentences.append(f"{count_of(found.staying, 'member')} whom {name} invited {stay}.")
    sentences += _lost_copies_warning(found)
    if found.kept_by:
        sentences.append(f"They keep about {show_size(found.kept_by)} for you.")
    if found.leaving:
        here = f" ({show_size(found.kept_for)} on this one)" if found.kept_for else ""
        sentences.append(f"Their own files stay on members' computers{here} for 30 days, and are then deleted.")
    back = (
        f"This cannot be undone: {name} can only come back as a new member, with new recovery words."
        if found.final
        else f"You cannot undo this. Another member can invite {name} again, unless the leader revokes them, too."
    )
    return [*sentences, back, "What they have already read or copied stays with them."]


def _lost_copies_warning(found: Revocation) -> list[str]:
    """Return a warning that the copies on the revoked computers are lost, or an empty list if they store none.

    The warning gives no size, because the estimate is far too high if a disk is smaller than its node's capacity.
    """
    return ["Any copies of other members' files are lost with it: other nodes make them again."] if found.stored else []


def _who(found: Revocation) -> str:
    return f"{'your computer' if found.device else 'the person'} {_name_of(found)}"


def _name_of(found: Revocation) -> str:
    return show_name(found.name, found.subject)


def _list(names: Sequence[str]) -> str:
    """Join the first few names with commas, followed by the number of omitted names."""
    return ", ".join(map(safe_line, names[:_NAMED_MAX])) + and_more(len(names) - _NAMED_MAX)


def _as_json(done: Revocation) -> dict[str, object]:
    return {
        "revoked": done.subject,
        "name": done.name,
        "owner": done.owner,
        "changed": done.changed,
        "members": [member_as_json(one) for one in done.leaving],
        "devices": done.devices,
        "inviters": done.inviters,
        "told": done.told,
        "device": done.device,
        "loss": done.loss and loss_as_json(done.loss),
        "fetched": done.fetched,
        "hindrance": done.hindrance,
    }


def _advise_after_theft(screen: Screen, changed: Rotation | None) -> None:
    """Print advice after revoking a stolen device: the state of the network secret, and what the thief can still do."""
    if changed is None:
        screen.say("The network's secret was changed before.")
    else:
        screen.say(f"The network has a new secret; {count_of(changed.taken, 'other node')} adopted it immediately.")
    for sentence in _ADVICE:
        screen.say(fill(sentence, _WIDTH, subsequent_indent="  " if sentence.startswith("- ") else ""))


def _rotation_as_json(changed: Rotation | None) -> Json | None:
    """Convert the result of changing the network secret to JSON; None if the secret had already been changed."""
    return None if changed is None else {"number": changed.number, "taken": changed.taken, "outdated": changed.outdated}
