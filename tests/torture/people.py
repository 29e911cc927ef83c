"""People who work with their files while all this happens, and know exactly what they have been promised."""

from __future__ import annotations

import asyncio
import random
import shutil
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from capsa.frontends.cli.exits import Exit
from tests.torture.account import Account, WrongError
from tests.torture.machines import Machine, Outcome

_SIZES_MAX: Final = (1_000, 60_000, 60_000, 200_000, 200_000, 3_000_000)
_FOLDER_FILES_MAX: Final = 8
_KEPT_MIN: Final = 3
_AGAIN_SECONDS: Final = 1.0
_KILLED: Final = -9


@dataclass(frozen=True, slots=True)
class Content:
    """The bytes of a file, which are not kept but made again."""

    seed: int
    size: int

    @property
    def data(self) -> bytes:
        return random.Random(self.seed).randbytes(self.size)


@dataclass(frozen=True, slots=True)
class Version:
    """What a put has acknowledged: the file's bytes, and the cap by which anybody in the network can read them."""

    content: Content
    cap: str


class Person:
    """Works on a machine, one command after the other, with keys under `prefix` that nobody else touches."""

    def __init__(self, machine: Machine, prefix: str, seed: int, account: Account) -> None:
        self.machine = machine
        self.prefix = prefix
        self.kept: dict[str, list[Version]] = {}
        """What was acknowledged, and not removed: the versions of each key, the newest last."""
        self.given: dict[str, list[Content]] = {}
        """What was ever given to a put, acknowledged or not."""
        self._rng = random.Random(f"{seed} {prefix}")
        self._account = account
        self._named = 0

    async def work(self, until: float) -> None:
        """Do one thing after the other until then, by the event loop's clock; what was begun is finished."""
        doings: tuple[Callable[[], Awaitable[None]], ...] = (
            *(self._put_file, self._put_file, self._put_folder, self._put_version),
            *(self._get, self._get, self._get_range, self._remove),
        )
        while asyncio.get_running_loop().time() < until:
            await (self._rng.choice(doings) if len(self.kept) >= _KEPT_MIN else self._put_file)()

    async def _put_file(self) -> None:
        name = self._new_name()
        await self._put(name, {name: self._new_content()})

    async def _put_folder(self) -> None:
        name = self._new_name()
        files = range(self._rng.randint(1, _FOLDER_FILES_MAX))
        await self._put(name, {f"{name}/{file}": self._new_content() for file in files})

    async def _put_version(self) -> None:
        path = self._any_path()
        await self._put(path, {path: self._new_content()})

    async def _put(self, name: str, contents: Mapping[str, Content]) -> None:
        """Put a file, or a folder, which holds `contents` by their keys."""
        for path, content in contents.items():
            (self.machine.desk / path).parent.mkdir(parents=True, exist_ok=True)
            (self.machine.desk / path).write_bytes(content.data)
            self.given.setdefault(path, []).append(content)
        outcome = await insist(
            self.machine, self._account, "put", "-r", "--new-version", "--as", name, self.machine.desk / name
        )
        shutil.rmtree(self.machine.desk / self.prefix)
        caps = {line["key"]: line["cap"] for line in outcome.documents}
        if set(caps) != set(contents):
            raise WrongError(f"A put of {set(contents)} told of {set(caps)}.")
        for path, content in contents.items():
            self.kept.setdefault(path, []).append(Version(content, caps[path]))

    async def _get(self) -> None:
        path = self._any_path()
        await self._expect(self.kept[path][-1].content.data, path)

    async def _get_range(self) -> None:
        path = self._any_path()
        content = self.kept[path][-1].content
        first, last = sorted(self._rng.choices(range(content.size), k=2))
        await self._expect(content.data[first : last + 1], path, "--range", f"{first}-{last}")

    async def _expect(self, data: bytes, *words: str) -> None:
        target = self.machine.desk / f"{self.prefix}-got"
        await insist(self.machine, self._account, "get", *words, "--force", "-o", target)
        if target.read_bytes() != data:
            raise WrongError(f"capsa get {' '.join(words)} on {self.machine.name} brought wrong bytes.")
        target.unlink()

    async def _remove(self) -> None:
        path = self._any_path()
        await insist(self.machine, self._account, "rm", path)
        del self.kept[path]

    def _any_path(self) -> str:
        return self._rng.choice(list(self.kept))

    def _new_name(self) -> str:
        self._named += 1
        return f"{self.prefix}/{self._named:04}"

    def _new_content(self) -> Content:
        return Content(self._rng.getrandbits(64), self._rng.randint(1, self._rng.choice(_SIZES_MAX)))


async def insist(
    machine: Machine, account: Account, *words: str | Path, home: Path | None = None, may_be_gone: bool = False
) -> Outcome:
    """Run a command until it has done what it is to do; what kept it from that must be worth another try.

    `may_be_gone`: somebody else may have removed what the command is about.
    """
    while True:
        began = time.monotonic()
        outcome = await machine.capsa(*words, home=home)
        if outcome.code in (Exit.DONE, Exit.FEWER_COPIES) or (may_be_gone and outcome.code == Exit.NOT_FOUND):
            account.took(f"capsa {words[0]}", time.monotonic() - began)
            return outcome
        if outcome.code != _KILLED and not is_worth_another_try(outcome):
            raise WrongError(
                f"capsa {' '.join(map(str, words))} on {machine.name} ended with {outcome.code}: {outcome.stderr}"
            )
        account.note(f"capsa {words[0]} run again after exit code {outcome.code}")
        may_be_gone = may_be_gone or words[0] == "rm"  # by the try before
        await asyncio.sleep(_AGAIN_SECONDS)


def is_worth_another_try(outcome: Outcome) -> bool:
    """Whether the command says so itself of all that failed, or wants room on a disk, which comes back here."""
    errors = [line["error"] for line in outcome.documents if "error" in line]
    return bool(errors) and all(error["retryable"] or error["kind"] == "no_space" for error in errors)
