"""The contract walked from end to end with real processes: every command, and every option of every command.

What each does in detail is tested by itself; here a command or an option that nobody tries out is a failure.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.frontends.cli.manual.syntax import arguments_of, common_options
from tests.frontends.cli.inprocess import run
from tests.frontends.cli.networks import until_alive
from tests.stores.bucket.service import KEY, s3_service

pytestmark = pytest.mark.full

ELSEWHERE = {
    *(("cluster", flag) for flag in ("--dir", "--nodes", "--yes")),
    *(("demo", flag) for flag in ("--keep", "--file", "--size")),
    *(("mount", flag) for flag in ("--passphrase-file", "--no-passphrase")),
    *(("up", flag) for flag in ("--store", "--store-endpoint", "--store-region", "--store-credentials", "--map-port")),
}
"""Options that take long, or need FUSE, a bucket or a router.

They are tried out below, and in `test_cluster`, `test_demo`, `big/test_mount`, `test_bucket_home` and
`walks/test_through_routers`.
"""
COMMON = {option.flags for option in common_options()} | {("-h", "--help")}
"""What every command has is tried out once."""


class Walk:
    """Runs commands, checks how they end, and keeps which options were given."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.given: dict[str, set[str]] = {}

    def note(self, command: str, words: tuple[str, ...]) -> None:
        self.given.setdefault(command, set()).update(word.partition("=")[0] for word in words)

    def __call__(self, home: str, command: str, *words: str, code: int = 0, stdin: bytes = b"") -> list[dict[str, Any]]:
        self.note(command, words)
        outcome = run(self.folder / home, command, *words, stdin=stdin)
        assert outcome.code == code, outcome
        if code in (0, 4):
            assert not any("error" in line for line in outcome.documents)
        else:
            assert {*outcome.last["error"]} == {"kind", "message", "hint", "retryable"}
        return outcome.documents

    def up(self, home: str, *words: str) -> NodeProcess:
        self.note("up", words)
        return NodeProcess.started(self.folder / home, *words)

    def write(self, name: str, content: str | bytes) -> str:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return str(path)


def has(line: dict[str, Any], names: str) -> None:
    """The JSON has at least these fields."""
    assert set(names.split()) <= set(line), line


@pytest.fixture
def walk(tmp_path: Path) -> Walk:
    return Walk(tmp_path)


def test_every_command_and_every_option_does_what_it_says(
    walk: Walk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DBUS_SESSION_BUS_ADDRESS", f"unix:path={tmp_path}/none")  # no keychain of whoever runs this
    secret, new = walk.write("secret", "correct horse"), walk.write("new", "battery staple")
    Path(secret).chmod(0o600)
    opened = ("--passphrase-file", secret)
    out = tmp_path / "out"
    out.mkdir()

    [ann] = walk("ann", "init", "--verbose", "--name", "Ann", "--copies", "1", *opened)
    has(ann, "owner network node phrase")
    walk("ann", "init", "--no-passphrase", code=7)
    with walk.up(
        *("ann", "--listen", "tcp://127.0.0.1:0", "--capacity", "1GB", "--zone", "attic", "--owner-limit", "50%"),
        *("--limit-upload", "1GB", "--limit-download", "10Gbit", "--lan", "off", "--relay", "4", "--http", "0"),
        *("--s3", "0", "--dav", "0", "--log", "json", "--log-file", str(tmp_path / "ann-log")),
    ) as first:
        invite = walk("ann", "invite", "--expires", "1h", *opened)[0]
        has(invite, "invite expires")
        by_file = walk.write("invite", invite["invite"])
        [ben] = walk("ben", "join", "--invite-file", by_file, "--name", "Ben", "--no-passphrase")
        has(ben, "owner network node phrase admitted")
        walk("cleo", "join", "--passphrase-file", secret, "-", stdin=b"no invite", code=2)
        ben_up = ("--listen", "none", "--peer", first.listen[0], "--advertise", "none")
        with walk.up("ben", *ben_up, "--capacity", "1GB", "--owner-limit", "50%"):
            until_alive(tmp_path / "ben", 2)
            assert walk("ben", "join", "--again", by_file) == [{"admitted": True}]
            walk_the_keys(walk, opened)
            walk_the_files(walk, out)
            walk_the_bin(walk, out)
            walk_the_backups(walk, out)
            walk_the_schedules(walk, opened)
            walk_the_programs(walk)
            walk_the_network(walk)
            walk_the_way_back(walk, opened)
            walk_passphrases(walk, secret, new)
            has(walk("ben", "leave", "--undo")[0], "left moving stuck alone told")
            assert walk("ben", "leave", "--now", "--yes")[-1]["left"]
            assert walk("ben", "restart") == [{"restarted": True}]
            assert walk("ben", "stop") == [{"stopped": True}]
        has(walk("ben", "leave", "--alone", "--now", "--yes")[-1], "left told loss held network targets")
        walk("ben", "join", "--yes", by_file, code=7)
    walk_the_targets(walk, opened)
    walk_the_manual(walk)

    untried = [command for command in SUMMARIES if command not in walk.given and command not in ("demo", "cluster")]
    for command in SUMMARIES:
        for argument in arguments_of(command):
            if not argument.flags or argument.flags in COMMON or (command, argument.flags[-1]) in ELSEWHERE:
                continue
            if walk.given.get(command, set()).isdisjoint(argument.flags):
                untried.append(f"{command} {argument.flags[-1]}")
    assert not untried


def walk_the_keys(walk: Walk, opened: tuple[str, ...]) -> None:
    """Locked, each command that needs the keys ends with 9, and says so of a passphrase that is not there."""
    walk.write("small", "small")
    small, missing = str(walk.folder / "small"), str(walk.folder / "missing")
    for command, words in (
        ("put", (small,)),
        ("get", ("small",)),
        ("backup", (str(walk.folder / "out"),)),
        ("restore", ("small", "--in-place")),
        ("ls", ()),
        ("find", ("small",)),
        ("du", ()),
        ("free", ("older", "small")),
        ("info", ("small",)),
        ("history", ("small",)),
        ("share", ("small",)),
        ("publish", ("small",)),
        ("unpublish", ("small",)),
        ("snapshot", ()),
        ("snapshots", ()),
        ("diff", ("today", "now")),
        ("forget", ("small",)),
        ("cp", ("small", "other")),
        ("mv", ("small", "other")),
        ("rm", ("small",)),
        ("wait", ("small",)),
        ("verify", ()),
        ("repair", ()),
        ("offload", ("small",)),
        ("compact", ()),
        ("copies", ("1",)),
        ("drill", ()),
        ("resume", ()),
        ("what-if", ("Ben",)),
        ("revoke", ("Ben",)),
        ("leave", ("--yes",)),
        ("succession", ("Ben",)),
        ("bin", ("list",)),
        ("bin", ("restore", "small")),
        ("acknowledge", ()),
        ("invite", ()),
        ("rotate", ()),
        ("kit", ()),
        ("unlock", ()),
        ("passphrase", ("--remove",)),
        ("access", ("add", "app", "--all-folders", "--shared")),
    ):
        walk("ann", command, *words, "--no-passphrase", code=9)
        walk("ann", command, *words, "--passphrase-file", missing, code=3)
    walk("ann", "unlock", "--keychain", *opened, code=7)
    [told] = walk("ann", "unlock", "--for", "1h", *opened)
    has(told, "unlocked until")


def walk_the_files(walk: Walk, out: Path) -> None:
    """Put, looked at, shared, fetched; the node keeps the keys open."""
    sea, song = walk.write("album/sea.txt", "the sea"), walk.write("song", b"la" * 50_000)
    walk.write("album/sea.tmp", "thrown away")
    album = str(walk.folder / "album")
    planned = walk("ann", "put", "-r", album, "--exclude", "*.tmp", "--dry-run")
    assert "album/sea.txt" in {line["key"] for line in planned}
    assert "album/sea.tmp" not in {line["key"] for line in planned}
    assert walk("ann", "ls") == []
    for line in walk(
        "ann", "put", "-r", album, "--as", "photos", "--exclude", "*.tmp", "--reread", "--one-file-system"
    ):
        has(line, "key cap size blocks new_bytes unchanged copies seconds")
        assert line["copies"] == {"durable": 2, "wanted": 2, "offline": 0}
    follow = ("--exclude", "*.tmp", "--mirror", "--mirror-max", "50%", "--snapshot")
    made = walk("ann", "put", "-r", album, "--as", "photos", *follow)[-1]["snapshot"]
    has(made, "name time prefix files bytes device complete")
    assert [line["forgotten"] for line in walk("ann", "forget", made["time"])] == [True]
    walk("ann", "put", song, "--copies", "1", "--private", "--no-wait", code=4)
    assert walk("ann", "wait", "song", "--timeout", "5m")[-1] == {"short": 0}
    walk("ann", "put", "--watch", song, code=2)  # a file; `test_keeping` watches folders
    walk("ann", "put", "--as", "dump", "--stdin-from", "false", code=1)
    walk("ann", "put", "--as", "dump", "--stdin-from", "printf", "a dump")
    flags = ("-r", "--merge", "--new-version")
    has(walk("ann", "cp", "dump", "twin", *flags)[0], "source key cap size versions unchanged copies")
    has(walk("ann", "mv", "twin", "dump", *flags)[0], "source key cap size versions unchanged copies")
    walk("ann", "rm", "dump")
    walk("ann", "put", sea, "--as", "song", code=7)
    walk("ann", "put", sea, "--as", "song", "--new-version")
    assert [(line["version"], line["current"]) for line in walk("ann", "history", "song")] == [(2, True), (1, False)]
    lines = walk("ann", "ls")
    for line in lines:
        has(line, "key kind size media_type mtime cap")
    assert [line["key"] for line in lines if line["kind"] == "file"] == ["photos/sea.txt", "song"]
    walk_the_search(walk)
    has(walk("ann", "info", "song")[0], "key size media_type mtime cap blocks copies holders")
    [shared] = walk("ann", "share", "song")
    cap = walk.write("cap", shared["cap"])
    [got] = walk("ben", "get", "--cap-file", cap, "-o", str(out / "shared"))
    has(got, "key path size media_type seconds")
    assert (out / "shared").read_text() == "the sea"
    walk("ann", "get", "song", "--version", "1", "-o", str(out / "shared"), code=7)
    walk("ann", "get", "song", "--version", "1", "-o", str(out / "shared"), "--force")
    assert (out / "shared").read_bytes() == b"la" * 50_000
    walk("ann", "get", "song", "--range", "4-", "-o", str(out / "part"))
    assert (out / "part").read_text() == "sea"
    walk("ann", "get", "-r", "photos", "-o", str(out), "--all-links", "--numeric-ids", "--privileged")
    assert (out / "photos" / "sea.txt").read_text() == "the sea"
    walk("ann", "get", "nothing", code=3)
    walk("ann", "wait")
    walk_the_publications(walk)
    walk_the_snapshots(walk, out)
    walk_the_removals(walk, sea)


def walk_the_publications(walk: Walk) -> None:
    """Ben reads what Ann publishes."""
    [folder] = walk("ann", "publish", "photos", "--name", "pictures", "--yes")
    has(folder, "path member owner name key published")
    assert walk("ann", "publish") == walk("ben", "ls", "@") == [folder]
    assert [line["key"] for line in walk("ben", "ls", "@Ann/pictures/")] == ["@Ann/pictures/sea.txt"]
    assert walk("ann", "unpublish", "pictures") == [{"name": "pictures"}]
    cap = walk.write("folder-cap", walk("ann", "share", "photos")[0]["cap"])
    assert [line["key"] for line in walk("ben", "ls", "--cap-file", cap)] == ["photos/sea.txt"]
    walk("ann", "forget", "shared")


def walk_the_search(walk: Walk) -> None:
    [found] = walk("ann", "find", "*.txt", "--type", "text", "--prefix", "photos", "--newer", "1d", "--smaller", "1kB")
    has(found, "key kind size media_type mtime cap copies version state until")
    assert (found["key"], found["state"]) == ("photos/sea.txt", "current")
    assert [line["state"] for line in walk("ann", "find", "song", "--all")] == ["current", "older"]
    assert [line["key"] for line in walk("ann", "find", "--deleted", "--older", "2100-01-01")] == ["dump"]
    assert walk("ann", "find", "--larger", "1TB") == []
    walk("ann", "find", "sea", "--at", "Christmas", code=3)
    has(
        walk("ann", "du", "--depth", "2")[0],
        "key files versions size older snapshots here elsewhere missing binned folders",
    )


def walk_the_snapshots(walk: Walk, out: Path) -> None:
    """The song as it was, after another one took its place."""
    [made] = walk("ann", "snapshot", "--name", "first")
    has(made, "name time prefix files bytes device complete")
    assert walk("ann", "snapshots")[-1] == made
    walk("ann", "put", walk.write("song2", "another song"), "--as", "song", "--new-version")
    [changed] = walk("ann", "diff", "first", "now", "song")
    has(changed, "key what before after")
    assert [line["size"] for line in walk("ann", "ls", "song", "--at", "first")] == [changed["before"]["size"]]
    has(walk("ann", "info", "song", "--at", "today")[0], "key size copies holders")
    has(walk("ann", "share", "song", "--at", "today")[0], "key cap")
    walk("ann", "get", "song", "--at", "latest", "-o", str(out / "then"))
    assert (out / "then").read_text() == "the sea"
    walk("ann", "get", "song", "--at", "1999-12-31", code=3)
    walk("ann", "rm", "song", "--version", "3")
    periods = [f"--keep-{period}=1" for period in ("last", "hourly", "daily", "weekly", "monthly", "yearly")]
    *lines, sum_ = walk("ann", "forget", *periods, "--keep-within", "30d", "--prefix", ".", "--dry-run")
    has(lines[0], "name time forgotten kept_by")
    assert sum_ == {"would_forget": 0, "would_free": 0}
    walk("ann", "forget", code=2)
    assert [line["forgotten"] for line in walk("ann", "forget", "first")] == [True]


def walk_the_bin(walk: Walk, out: Path) -> None:
    """What was removed comes back, and what is emptied from here comes from others."""
    draft = walk.write("draft", b"a draft")
    walk("ann", "put", draft, "--as", "drafts/a")
    walk("ann", "rm", "drafts/a")
    [line] = walk("ann", "bin", "list", "drafts/")
    has(line, "key version id kind size media_type removed until state blocks")
    assert (line["key"], line["state"]) == ("drafts/a", "whole")
    walk("ann", "put", str(walk.folder / "song"), "--as", "drafts/a")
    walk("ann", "bin", "restore", "drafts/a", code=7)
    [back] = walk("ann", "bin", "restore", "drafts/a", "--as", "drafts/b", "--version", "1")
    has(back, "key cap size blocks new_bytes unchanged copies")
    walk("ann", "rm", "-r", "drafts")
    has(walk("ann", "bin", "empty", "--yes")[0], "blocks bytes freed")
    assert [line["key"] for line in walk("ann", "bin", "restore", "-r", "drafts")] == ["drafts/a", "drafts/b"]
    walk("ann", "get", "drafts/b", "-o", str(out / "draft"))
    assert (out / "draft").read_bytes() == b"a draft"
    walk("ann", "bin", "restore", "nothing", code=3)
    walk("ann", "bin", "restore", "--at", "2020-01-01", "--holder", "Ben", code=3)
    walk("ann", "bin", "restore", "drafts/a", "--remove-added", "--yes", code=2)
    assert walk("ann", "acknowledge", "drafts") == [{"left": 0}]
    assert walk("ann", "acknowledge", "--lost-catalogs") == [{"lost_catalogs": []}]
    assert walk("ann", "acknowledge", "--unreadable-records", "--yes") == [{"unreadable_records": []}]
    assert walk("ann", "acknowledge", "--attributes") == [{"attributes": 0}]
    assert walk("ann", "acknowledge", "--bad-sectors") == [{"bad_sectors": []}]


def walk_the_backups(walk: Walk, out: Path) -> None:
    """A folder is backed up, spoilt, and made what it was."""
    letter, desk = Path(walk.write("desk/letter", "dear Ben")), str(walk.folder / "desk")
    walk.write("desk/letter.tmp", "thrown away")
    what = (desk, "--as", "papers", "--exclude", "*.tmp", "--one-file-system", "--caches")
    assert walk("ann", "backup", *what, "--dry-run")[-1]["backup"]["new"] == 1
    hooks = ("--before", f"echo a dump > {desk}/dump", "--after", f"echo $CAPSA_EXIT > {out}/ping")
    how = ("--copies", "1", "--retain", "1d", "--local-copy", "yes", "--acknowledge", "--adopt", "--reread-weekly")
    made = walk("ann", "backup", *what, *hooks, *how)[-1]["snapshot"]
    has(made, "id time files bytes complete")
    assert (made["files"], made["complete"], (out / "ping").read_text()) == (2, True, "0\n")
    walk("ann", "restore", "papers", "-o", str(out), "--at", made["id"], "--numeric-ids", "--privileged")
    assert {path.name for path in (out / "papers").iterdir()} == {"dump", "letter"}
    letter.write_text("spoilt")
    walk.write("desk/extra", "extra")
    back = ("papers", "--in-place", "--overwrite", "--delete")
    walk("ann", "restore", *back, "--dry-run")
    assert letter.read_text() == "spoilt"
    walk("ann", "restore", *back, "--yes", "--no-backup", "--wait", "--exclude", "none", "--allow-unmatched")
    assert letter.read_text() == "dear Ben"
    assert {path.name for path in letter.parent.iterdir()} == {"dump", "letter", "letter.tmp"}
    walk("ann", "restore", "papers", "--into", str(out / "some"), "--include", "*", "--exclude", "dump")
    assert [path.name for path in (out / "some").iterdir()] == ["letter"]
    letter.write_text("spoilt again")
    walk("ann", "restore", "papers", "--in-place", "--overwrite-all", "--yes", "--no-backup")
    assert letter.read_text() == "dear Ben"
    walk("ann", "restore", "papers", "--dismiss", code=3)
    walk_the_options_of_restic(walk)


def walk_the_options_of_restic(walk: Walk) -> None:
    """Files are left out in three ways, an earlier state is imported, and a command's output is backed up."""
    shelf = str(Path(walk.write("shelf/book", "a book")).parent)
    for name, content in (("dust.log", ""), ("box/.nobackup", ""), ("box/toy", ""), ("atlas", "large" * 1000)):
        walk.write(f"shelf/{name}", content)
    filters = ("--exclude-file", walk.write("excludes", "*.log"), "--exclude-if-present", ".nobackup")
    done = walk("ann", "backup", shelf, *filters, "--exclude-larger-than", "1kB", "--reread", "--verbose")[-2]
    assert done["backup"]["changes"] == {"shelf/book": "new", "shelf/box/.nobackup": "new"}
    imported = walk("ann", "backup", shelf, "--as", "shelf", "--time", "2020-06-15 12:00")[-1]["snapshot"]
    assert imported["time"].startswith("2020-06-1")
    assert walk("ann", "backup", "--as", "dump.sql", "--stdin-from", "echo rows")[-1]["snapshot"]["bytes"] == 5


def walk_the_schedules(walk: Walk, opened: tuple[str, ...]) -> None:
    """The node is told to back up a folder, and to stop that."""
    diary = str(Path(walk.write("diary/monday", "rain")).parent)
    assert walk("ann", "unlock", "--unattended", *opened)[0]["unattended"]
    periods = [f"--keep-{period}=1" for period in ("last", "hourly", "daily", "weekly", "monthly", "yearly")]
    walk("ann", "backup", diary, "--every", "12h", "--watch", *periods, "--keep-within", "30d")
    walk("ann", "backup", diary, "--daily", "03:00")
    for switch in ("--stop", "--resume", "--stop"):
        walk("ann", "backup", switch, "diary")
        [line] = walk("ann", "backup", "--list")
        assert (line["key"], line["stopped"]) == ("diary", switch == "--stop")
        assert "03:00" in line["schedule"]


def walk_the_removals(walk: Walk, sea: str) -> None:
    walk("ann", "put", sea, "--as", "kept", "--retain", "10y")
    walk("ann", "rm", "kept", code=7)
    walk("ann", "rm", "--from-snapshots", "nothing", code=3)
    walk("ann", "rm", "nothing", code=3)
    [gone] = walk("ann", "rm", "song", "--version", "1")
    has(gone, "key released")
    walk("ann", "put", sea, "--as", "old/sea")
    assert walk("ann", "rm", "-r", "--hidden", "old") == []
    assert [line["released"] for line in walk("ann", "rm", "-r", "--dry-run", "old")] == [0]
    assert [line["released"] for line in walk("ann", "rm", "-r", "old")] == [1]
    assert walk("ann", "ls", "old") == []


def walk_the_programs(walk):
    limits = ("--can", "add,lock", "--longest-lock", "1d", "--expires", "30d")
    has(walk("ann", "access", "add", "nas", "--folder", "vault", *limits)[0], "name id secret s3")
    walk("ann", "access", "add", "rclone", "--all-folders", "--shared")
    walk("ann", "access", "remove", "nas")
    walk("ann", "mount", "", code=2)
    assert [line["name"] for line in walk("ann", "access", "list")] == ["rclone"]


def walk_the_network(walk: Walk) -> None:
    has(walk("ann", "peers")[0], "nodes as_of")
    has(walk("ann", "members", "--all")[0], "members as_of")
    has(walk("ann", "succession")[0], "leader follower witnesses needed pending waits_for")
    walk("ann", "succession", "Ben", code=7)  # nobody could confirm it
    walk("ann", "succession", "--withdraw")
    walk("ben", "succession", "--take-over", "--yes", code=7)
    has(walk("ann", "status")[0], "node owner network blocks bytes peers underreplicated reachable health as_of")
    has(walk("ann", "balance")[0], "kept_for kept_by owners")
    copies = walk("ben", "copies")[0]["copies"]
    assert walk("ben", "copies", str(copies))[0]["copies"] == copies
    assert walk("ben", "away", "--until", "3w")[0]["until"]
    assert walk("ben", "away", "--back")[0]["until"] is None
    has(walk("ben", "evict", "Ann")[0], "owners")
    assert walk("ben", "evict", "--undo", "Ann") == [{"owners": []}]
    has(walk("ann", "verify", "--deep")[0], "files blocks missing corrupt repaired")
    for words in (["--dry-run"], [], ["--undo"]):
        has(walk("ann", "offload", "-r", ".", *words)[0], "key size offloaded stays")
    for words in (["--dry-run"], ["--all"]):
        has(walk("ann", "compact", *words)[0], "packs size alive rewritten moved freed")
    has(walk("ann", "repair", "--release-unneeded", "--yes")[0], "files blocks missing corrupt repaired")
    has(walk("ann", "what-if", "Ben")[0], "nodes files lost one_copy fewer unknown safe")
    has(walk("ann", "web", "--no-open")[0], "url")
    has(walk("ann", "web", "--token")[0], "token")
    phones = ("--lan", "--for", "1s")
    assert run(walk.folder / "ann", "web", *phones).code in (0, 7)  # refused where there is no network
    walk.note("web", phones)
    has(walk("ann", "rotate")[0], "number taken outdated finished")
    assert walk("ben", "rotate", "--finish", "--yes") == [{"number": 1, "taken": 0, "outdated": [], "finished": True}]
    walk("ann", "top", "--count", "1", "--interval", "1s")
    assert run(walk.folder / "ann", "doctor", "--verbose").code in (0, 1)
    walk.note("doctor", ("--verbose",))
    has(walk("ann", "status", "--verbose")[0], "node peers")
    walk("ann", "doctor", "--rebuild", code=10)
    has(walk("ann", "support-bundle", "--output", str(walk.folder / "bundle.zip"))[0], "path files left_out")


def walk_the_way_back(walk: Walk, opened: tuple[str, ...]) -> None:
    """The laptop is lost: by the kit, and by phrase and card."""
    kit = str(walk.folder / "kit.txt")
    has(walk("ann", "kit", "-o", kit, "--format", "text", *opened)[0], "path format")
    [made] = walk("ann", "kit", *opened)
    phrase, card = walk.write("phrase", made["phrase"]), walk("ann", "card")[0]["card"]
    walk("ann", "passphrase", "--forgotten", "--kit", kit, "--new-passphrase-file", opened[1])
    walk("ann", "passphrase", "--phrase-file", phrase, "--new-passphrase-file", opened[1])
    everything = ("--all", "--phrase-file", phrase, *opened)
    drilled = run(walk.folder / "ann", "drill", *everything)
    assert drilled.code in (0, 4) and drilled.last["words_checked"], drilled  # 4 while copies are on their way
    walk.note("drill", everything)
    has(walk("again", "join", "--kit", kit, "--no-passphrase")[0], "owner node network files answered warnings")
    has(walk("again", "recover", "--kit", kit, "--no-passphrase")[0], "owner node network files answered warnings")
    [third] = walk("third", "recover", card, "--phrase-file", phrase, "--name", "spare", *opened)
    has(third, "owner node files answered")
    has(walk("again", "resume")[0], "folders on_problem")
    walk("again", "resume", "nothing", "--restore", "--anyway", "--wait", "--folder", str(walk.folder / "back"), code=3)
    walk("again", "resume", "nothing", "--dismiss", "--yes", code=3)
    [revoked] = walk("ann", "revoke", "spare", "--stolen", "--yes", *opened)
    has(revoked, "revoked name owner changed members devices told secret")
    assert (revoked["revoked"], revoked["name"]) == (third["node"], "spare")
    [again] = walk("ann", "revoke", third["node"], "--stolen", "--yes", *opened)
    assert revoked["secret"] and (again["changed"], again["secret"]) == (False, None)
    assert not walk("ann", "revoke", third["node"], "--now", "--override-quorum", "--yes", *opened)[0]["changed"]
    has(walk("ann", "revoke", third["node"], "--if-safe", "--yes", *opened)[0], "loss fetched hindrance")
    [replaced] = walk("again", "recover", "--replaces", "spare", "--yes", "--verbose")
    assert replaced["replaced"] == third["node"]
    walk("ben", "revoke", "Ann", "--with-invitees", "--yes", code=7)
    assert len(walk("again", "ls")) == len(walk("ann", "ls"))
    has(walk("again", "doctor", "--rebuild")[0], "segments blocks claims damaged seconds")


def walk_passphrases(walk: Walk, secret: str, new: str) -> None:
    walk("ann", "lock", "--keychain", code=7)
    assert walk("ann", "lock", "--unattended") == [{"unlocked": False}]
    walk("ann", "ls", "--no-passphrase", code=9)
    walk("ann", "passphrase", "--passphrase-file", secret, "--new-passphrase-file", new)
    walk("ann", "ls", "--passphrase-file", secret, code=9)
    [told] = walk("ann", "passphrase", "--passphrase-file", new, "--remove")
    assert told["passphrase"] is False
    walk("ann", "ls", "--no-passphrase")


def walk_the_targets(walk, opened):
    """Somebody alone backs up to a disk and to a bucket, and recovers from the bucket."""
    usb, notes = walk.folder / "usb", str(Path(walk.write("notes/a", "a note")).parent)
    usb.mkdir()
    key = walk.write("key", "".join(f"{name.lower()} = {value}\n" for name, value in KEY.items()))
    phrase = walk.write("words", walk("dora", "init", *opened)[0]["phrase"])
    walk("dora", "target", "add", str(usb), "--name", "USB", "--bin-days", "7", "--parity", "on", "--yes", *opened)
    walk("dora", "target", "add", str(usb), "--no-passphrase", code=9)
    with s3_service() as service:
        bucket = ("s3://pool/dora", "--endpoint", service.url, "--region", "here", "--credentials", key)
        walk("dora", "backup", notes, "--download-cloud-files", "--to", *bucket, *opened)
        walk("dora", "target", "add", *bucket, *opened)
        checked = walk("dora", "target", "sync", "--check")
        assert [line["update"]["state"] for line in checked] == ["current", "current"]
        synced = walk("dora", "target", "sync", "--drop-removed", *opened)
        assert [line["update"]["state"] for line in synced] == ["current", "current"]
        has(walk("dora", "bin", "empty", "--target", "USB", "--yes", *opened)[-1], "bytes")
        for words in (["--target", "USB", "--yes"], ["--keep-bin", "--dry-run"]):
            has(walk("dora", "free", "older", "notes", *words, *opened)[0], "key versions size snapshots removed")
        walk("dora", "target", "remove", "USB", "--force")
        assert len(walk("dora", "target", "list")) == 1
        walk("new-dora", "recover", "--from", *bucket, "--phrase-file", phrase, "--no-passphrase")
        walk("new-dora", "restore", "notes", "-o", str(walk.folder / "rescued"))
    assert (walk.folder / "rescued" / "notes" / "a").read_text() == "a note"


def walk_the_manual(walk: Walk) -> None:
    has(walk("ann", "help", "put")[0], "command help")
    has(walk("ann", "man", "-o", str(walk.folder / "man"))[0], "written")
    has(walk("ann", "man", "put")[0], "page text")
    has(walk("ann", "completion", "bash")[0], "shell script")
    has(walk("ann", "service", "install", "--print", "--system")[0], "file text")
    has(walk("ann", "service", "status")[0], "installed running since file")
    for words in (["ls", "--quiet"], ["--quiet", "ls"]):
        assert run(walk.folder / "ann", *words).stderr == ""
    assert {*run(walk.folder / "none", "--version").last} == {"version", "commit", "changed", "source"}
    assert {check["level"] for check in walk("none", "doctor", "--self-test")[-1]["checks"]} == {"ok"}
    walk("none", "ls", code=10)


def test_a_network_that_the_demo_keeps_is_there_to_be_used(tmp_path: Path) -> None:
    words = [sys.executable, "-m", "capsa", "--json", "demo", "--keep", "--size", "1MB"]
    try:
        done = subprocess.run(words, capture_output=True, env={**os.environ, "TMPDIR": str(tmp_path)}, check=True)
        homes = json.loads(done.stdout.splitlines()[-1])["homes"]
        assert len(homes) == 5
        for home in homes.values():
            assert run(Path(home), "status").last["running"] is True
    finally:
        listed = subprocess.run(["ps", "-ww", "-eo", "pid,args"], capture_output=True, text=True, check=True).stdout
        for line in listed.splitlines():
            if str(tmp_path) in line:
                os.kill(int(line.split()[0]), signal.SIGKILL)
