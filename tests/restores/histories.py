"""Change a folder and back it up a few times; then restore it in every way, and compare."""

from __future__ import annotations

import asyncio
import os
import pkgutil
import random
import stat
import tempfile
import unicodedata
from collections import Counter
from contextlib import ExitStack, chdir, contextmanager
from importlib import import_module
from pathlib import Path
from unittest import mock

from msgspec.structs import replace

from capsa.api.backup.arguments import default_settings
from capsa.api.home.connection import connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.api.restore import run as restore
from capsa.api.restore.tar import restore_as_tar
from capsa.api.schedule.run import run_scheduled_backup
from capsa.client.files.disk_paths import as_text, encode_name
from capsa.client.scan import sources
from capsa.core.backup.history import FolderHistory
from capsa.core.files.filenames import escape_filename, escape_non_ascii
from capsa.core.files.long_paths import shorten
from capsa.core.files.windows_names import describe_renamed
from capsa.core.schedule import RunOrder
from capsa.frontends.cli.output import path_as_text
from capsa.platform.accounts import HAS_OWNERS, own_account
from tests.frontends.cli.inprocess import run
from tests.restores.options import OptionTrials
from tests.restores.oracle import SUBSTANCE, describe, differences
from tests.restores.trees import ESCAPED, Tree, WindowsTree, remove

ORDINARY = (54321, 54321)
IS_ROOT = HAS_OWNERS and not own_account()
FORCED = ("--overwrite", "--delete", "--yes")


@contextmanager
def acting_as(owner):
    """Give this process the rights of another user for a while. The oracle and the changes keep those of root."""
    if owner[0] == own_account():
        yield
        return
    groups = os.getgroups()
    os.setgroups([])
    os.setresgid(owner[1], owner[1], 0)
    os.setresuid(owner[0], owner[0], 0)
    try:
        yield
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(0, 0, 0)
        os.setgroups(groups)


def load_code():
    """Import what the commands import late: the ordinary user may be unable to read this checkout."""
    for layer in ("api", "client", "core", "node"):
        for module in pkgutil.walk_packages(import_module(f"capsa.{layer}").__path__, f"capsa.{layer}."):
            import_module(module.name)
    import_module("pyfastcdc.cy")
    live(0)


def live(seed, also=lambda history: None, *, kind=Tree if HAS_OWNERS else WindowsTree, with_oracles=False) -> Counter:
    """Run one history, and count what it reached. Root lives those with odd seeds as an ordinary user.

    `also` is called when the folder was restored into an empty one. `with_oracles` compares with restic and bsdtar.
    """
    rng, own = random.Random(seed), (own_account(), own_account(is_group=True))
    owner = ORDINARY if seed % 2 and IS_ROOT else own
    folder = Path(tempfile.mkdtemp(prefix="capsa-", dir="/tmp" if HAS_OWNERS else None))  # which every user can reach
    with ExitStack() as stack:
        stack.callback(remove, bytes(folder))
        stack.enter_context(chdir(folder))
        stack.callback(os.umask, os.umask(rng.choice((0o022, 0o077, 0))))
        if rng.random() < 0.6:  # as if all files were old, so that their times are trusted
            for module, name in ((sources, "RACY_NS"), (restore, "_TIME_RESOLUTION_NS")):
                stack.enter_context(mock.patch.object(module, name, 0))
        history = History(folder, rng, owner, kind)
        try:
            history.run(also)
            OptionTrials(history, with_oracles=with_oracles).run()
        except Exception as error:
            error.add_note(f"To repeat it: python -m tests.restores {seed} {seed + 1}")
            raise
    return history.reached


class History:
    def __init__(self, folder, rng, owner, kind):
        self.folder, self.rng, self.owner = folder, rng, owner
        self.reached = Counter({"as an ordinary user" if owner[0] else "as root": 1})
        self.environment = dict.fromkeys(("HOME", "USERPROFILE"), str(folder))
        self.is_watched = rng.random() < 0.25
        closed = IS_ROOT and (not owner[0] or rng.random() < 0.4)
        for name in ("", "a", "b", "c"):
            (folder / name).mkdir(exist_ok=True)
            self.give(folder / name)
        self.source, self.copy, self.older = (
            kind(bytes(folder / one / "tree"), rng, owner, closed=closed) for one in "abc"
        )

    def give(self, path):
        if HAS_OWNERS:
            os.chown(path, *self.owner)

    def capsa(self, *words):
        with acting_as(self.owner):
            return run(self.folder / "home", *words, environment=self.environment)

    def run(self, also):
        rng, source, days = self.rng, self.source, []
        assert self.capsa("init", "--name", "Ann", "--copies", "0").code == 0
        if self.is_watched:
            Path("home/capsa.toml").write_text('[[keep]]\nfolder = "~/a/tree"\nwatch = true\nmirror = true\n')
            self.give("home/capsa.toml")
        source.plant()
        if IS_ROOT:
            os.chmod("a", rng.choice((0o755, 0o555, 0o111, 0o311)))
            os.chmod("b", rng.choice((0o755, 0o2775, 0o1777, 0o311)))
        for day in range(rng.randint(1, 4)):
            if day and rng.random() < 0.85:
                source.change()
            state = describe(source.top)
            days.append((self.back_up(state, is_first=not day), state))
        self.restore("into an empty folder", state, self.copy, *rng.choice((("-o", "b"), ("--into", "b/tree"))))
        also(self)
        self.restore("over the unchanged folder", state, source, "--in-place", *rng.choice(((), FORCED)))
        source.change()
        if rng.random() < 0.3:
            self.restore("without overwriting", state, source, "--in-place", may_differ=True)
        self.restore("over a changed folder", state, source, "--in-place", *FORCED)
        if earlier := [(snapshot, then) for snapshot, then in days[:-1] if snapshot]:
            snapshot, then = rng.choice(earlier)
            self.restore("over a later state", then, self.copy, "-o", "b", "--at", snapshot, *FORCED, "--no-backup")

    def back_up(self, state, *, is_first):
        """Back up by hand and return the id of the snapshot, or as the node does."""
        if self.rng.random() < (0.2 if self.is_watched else 0.6):
            outcome = self.capsa("backup", "a/tree")
            assert outcome.code == 0 or (outcome.code == 1 and self.is_closed(state)), outcome.stderr
            return outcome.last["snapshot"]["id"]

        between = self.is_watched and not is_first

        async def night():
            rule = replace(default_settings(self.folder / "a" / "tree", "tree"), movable=self.rng.random() < 0.5)
            async with connect_home(self.folder / "home", unlock=unlock_with(None)) as connection:
                return await run_scheduled_backup(
                    connection, RunOrder("", rule, FolderHistory(), 0.0, snapshot=not between)
                )

        with acting_as(self.owner), mock.patch.dict(os.environ, self.environment):
            done = asyncio.run(night())
        assert not done.kept_back and (not done.failed or self.is_closed(state)), done
        self.reached["backups between snapshots" if between else "scheduled backups"] += 1
        return None

    def export(self, out):
        """Write the newest backup to a file as a tar stream, and return the summary."""

        async def write():
            async with connect_home(self.folder / "home", unlock=unlock_with(None)) as connection:
                return await restore_as_tar(connection, "tree", out, {"privileged": True})

        with acting_as(self.owner):
            return asyncio.run(write())

    def is_closed(self, state):
        """Whether the user cannot read everything. Else there is no excuse for any difference."""
        needed = {stat.S_IFDIR: 0o500, stat.S_IFREG: 0o400}
        return bool(self.owner[0]) and any(needed.get(one["type"], 0) & ~one["mode"] for one in state.values())

    def restore(self, how, expected, tree, *words, may_differ=False):
        before, is_privileged = describe(tree.top), self.rng.random() < 0.85
        outcome = self.capsa("restore", "tree", "--quiet", *words, *["--privileged"] * is_privileged)
        assert "restore" in outcome.last, (how, outcome.stderr)
        after, summary = describe(tree.top), outcome.last["restore"]
        differing = differences(expected, after, ignored=["holes"] if before else [])
        if is_privileged and not (may_differ or self.is_closed(expected) or self.is_closed(before)):
            warnings = outcome.stderr.splitlines()
            if os.name == "nt" and any(name in path.split(b"/") for path in expected for name in ESCAPED):
                assert warnings.pop().startswith(describe_renamed(summary["renamed"])), (how, outcome.stderr)
            assert (differing, outcome.code, warnings) == ({}, 0, []), (how, differing, outcome.stderr)
        extra = [path for path in after if path_as_text(Path(os.fsdecode(tree.top + path))) in summary["extra"]]
        reports = Reports(outcome, [] if "--delete" in words else extra, expected, after)
        for path, facts in differing.items():
            assert reports.explain(path, facts), (how, "not named", path, facts, outcome.stderr)
            if facts & SUBSTANCE - ({"extra"} if "--delete" not in words else set()):
                assert outcome.code, (how, "exit 0", path, facts)
        if "--no-backup" not in words:
            self.check_saved(before, after, summary["saved"])
        self.reached[f"{how}: {'named differences' if differing else 'identical'}"] += 1
        self.reached["with a long path"] += any(len(path) > 1024 for path in expected)

    def check_saved(self, before, after, saved):
        """Check that all content which a restore has replaced or deleted can be had again."""
        gone = {
            path: one["content"]
            for path, one in before.items()
            if one["type"] in (stat.S_IFREG, stat.S_IFLNK) and one["content"] != after.get(path, {}).get("content")
        }
        if gone:
            outcome = self.capsa("restore", saved, "-o", "c")
            found = describe(self.older.top)
            assert {path: found.get(path, {}).get("content") for path in gone} == gone, outcome.stderr
            remove(self.older.top)


class Reports:
    """What a restore has named."""

    def __init__(self, outcome, extra, *states):
        self._failed = {line["key"] for line in outcome.documents if "error" in line}
        self._failed |= {*outcome.last["restore"]["unread"]}
        self._lacking = {line["key"] for line in outcome.documents if "lacking" in line}
        self._extra, self._states = extra, states
        self._paths = {path for state in states for path in state}

    def explain(self, path, facts):
        if self._names(path, self._failed) or (not facts & SUBSTANCE and self._names(path, self._lacking, itself=True)):
            return True
        if facts == {"extra"}:  # a folder stays with what is in it
            inner = [one for one in self._paths if (one + b"/").startswith(path + b"/")]
            return any(one in self._extra or self._names(one, self._failed) for one in inner)
        others = {name for state in self._states for name in state.get(path, {}).get("names", ())} - {path}
        named = self._failed | self._lacking
        return facts == {"names"} and any(one in self._extra or self._names(one, named) for one in others)

    def _names(self, path, stored_paths, *, itself=False):
        """Whether some keys name a path, or a folder above it within the tree."""
        spellings = {"tree"}
        for name in (encode_name(os.fsdecode(name)) for name in path.split(b"/")[1:]):
            may_have_twin = len(name) < 5 and not unicodedata.is_normalized("NFC", as_text(name))
            parts = {escape_filename(name), escape_non_ascii(name)} if may_have_twin else {escape_filename(name)}
            spellings = {f"{folder}/{part}" for folder in spellings for part in parts}
            if not itself and stored_paths & {*spellings, *map(shorten, spellings)}:
                return True
        return bool(stored_paths & {*spellings, *map(shorten, spellings)})
