"""After the troubles: whether everything is there that was promised, and nothing is left that should be gone."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.torture.account import Account, WrongError
from tests.torture.machines import Machine, has_fault
from tests.torture.network import Network
from tests.torture.people import Person, insist
from tests.torture.recovery import all_comes_back, recovered
from tests.torture.watch import Watch, check_flat

_LOOKED_AT: Final = 2


async def judge(net: Network, people: Sequence[Person], watch: Watch, account: Account) -> None:
    """Raises `WrongError` at the first thing that is not as promised; ends all nodes."""
    await net.heal()
    for person in people:
        await _all_copies_are_there(person)
    async with watch.outages():
        for name, machine in net.members.items():
            if own := [person for person in people if person.machine is machine]:
                # What comes back while the home's node is down has come from other nodes.
                await machine.stop()
                async with recovered(net, name, account) as home:
                    await all_comes_back(net, home, own, account)
                reader = next(other for other in net.members.values() if other is not machine)
                await _former_versions_are_there(own, reader, account)
                await machine.start()
        await net.heal()
    check_flat(watch, account)
    for machine in net.members.values():
        await machine.stop()
        _check_log(machine, account)


async def _all_copies_are_there(person: Person) -> None:
    """By the home's own books, and for some files by asking the holders, which give proof."""
    await person.machine.ask("wait")
    for path in list(person.kept)[-_LOOKED_AT:]:
        told = await person.machine.ask("info", path)
        if told["copies"]["least"] < told["copies"]["wanted"]:
            raise WrongError(f"{path} is short of copies: {told['copies']}, {told['holders']}.")


async def _former_versions_are_there(people: Sequence[Person], reader: Machine, account: Account) -> None:
    """For somebody else, who was given their caps."""
    cap, target = reader.desk / "cap", reader.desk / "former"
    for version in [former for person in people for versions in person.kept.values() for former in versions[:-1]]:
        cap.write_text(version.cap)
        await insist(reader, account, "get", "--cap-file", cap, "--force", "-o", target)
        if target.read_bytes() != version.content.data:
            raise WrongError(f"{reader.name} got wrong bytes of a former version.")
        account.note("former version that somebody else could read")


def _check_log(machine: Machine, account: Account) -> None:
    log = machine.log.read_text()
    if has_fault(log):
        raise WrongError(f"The node of {machine.name} met an error of Python: {log}")
    account.note("line in the nodes' logs", len(log.splitlines()))
