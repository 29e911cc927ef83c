"""SFTP targets with OpenSSH's client and server, on a loopback device of their own."""

from __future__ import annotations

import asyncio
import os
import random
import re
import shlex
import socket
import subprocess
from contextlib import asynccontextmanager

import pytest

from capsa.api.runtime import SystemEntropy
from capsa.core.targets.sftp_location import parse_sftp_location
from capsa.stores.bucket.base import BucketError, BucketRefusedError
from capsa.stores.targets.remote.sftp.bucket import SftpRemote
from capsa.stores.targets.remote.sftp.files import Upload
from capsa.stores.targets.remote.sftp.ssh import ssh_command, start_ssh
from capsa.testing.targets import TARGET_CHECKS
from tests.big.conftest import SMALL_DISK_SIZE
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, days
from tests.frontends.cli.inprocess import run
from tests.releases.capsas import TODAY, TODAY_IN_PROCESSES, until
from tests.sshd import running_sshd
from tests.walks.pages import example

__all__ = ["ann", "days"]
pytestmark = pytest.mark.big
NAS = "sftp://nas/~"


@pytest.fixture(autouse=True)
def sshd(own_loopback, tmp_path, monkeypatch):
    with running_sshd(tmp_path / "sshd") as server:
        for name, value in server.environment.items():
            monkeypatch.setenv(name, value)
        yield server


@asynccontextmanager
async def connected(start=start_ssh):
    remote = SftpRemote(parse_sftp_location(NAS), SystemEntropy(), start)
    try:
        yield remote
    finally:
        await remote.close()


def answering(folder, answer):
    """Return the variables that give this answer to OpenSSH's questions. A question creates the file `asked`."""
    (program := folder / "askpass").write_text(f"#!/bin/sh\ntouch {folder}/asked\necho {answer}\n")
    program.chmod(0o755)
    return {"SSH_ASKPASS": str(program), "SSH_ASKPASS_REQUIRE": "force"}


@pytest.mark.parametrize("denied", ["symlink", "posix-rename,fsync,statvfs,limits"], ids=["openssh", "plain"])
@pytest.mark.parametrize("check", TARGET_CHECKS, ids=lambda check: check.__name__)
async def test_contract(sshd, check, denied):
    sshd.configure_server(sftp=f"internal-sftp -P {denied}")
    async with connected() as remote:
        await check(remote.bucket)
    assert len(sshd.connections) == 1


def test_a_lost_computer_is_recovered_from_the_read_only_server_and_from_its_disk(ann, sshd):
    (folder := sshd.home / "-my bäckups $HOME 100%").mkdir()
    write(ann.docs, {"large": random.Random(0).randbytes(20_000_000).hex()})
    location = f"{NAS}/{folder.name}"
    first, old = TODAY_IN_PROCESSES.ask(ann.home, "backup", str(ann.docs), "--to", location), read(ann.docs)
    write(ann.docs, {"note": "second"})
    ann.backup()
    ann("target", "sync", "--check")
    sshd.configure_server(sftp="internal-sftp -R")
    for source in (sshd.url(folder), folder):
        ann.recover(source)
        assert ann.restored() == read(ann.docs)
        assert ann.restored("--at", first["snapshot"]["id"]) == old


def test_the_example_of_the_guide(ann, sshd):
    words = shlex.split(example("backup to a server with SSH").replace("ann@", f"{sshd.user}@"))
    words = [ann.docs if word == "~/Documents" else word for word in words[1:]]
    assert "There is no folder" in run(ann.home, *map(str, words)).stderr
    (sshd.home / "backups").mkdir()
    ann(*words)
    assert (sshd.home / "backups/capsa-target/target.json").exists()


@pytest.mark.parametrize("words", ["is not known", "has changed"])
def test_a_strange_host_key_is_refused_whatever_is_configured_and_the_advice_helps(ann, sshd, words):
    sshd.configure_client("StrictHostKeyChecking no", "LogLevel QUIET")
    sshd.configure_server("ForceCommand true")  # the advised login must not start a shell
    sshd.known_hosts.write_text(known := "" if words == "is not known" else f"nas {sshd.make_key('other')}")
    said = ann("target", "add", NAS, code=1).stderr
    assert f"host key {words}" in said and sshd.known_hosts.read_text() == known and len(sshd.connections) == 1
    for command in re.findall(r"(?:ssh-keygen -f|ssh -o) [^`\n\"]+", said):
        environment = os.environ | answering(ann.folder, "yes")
        subprocess.run(shlex.split(command), env=environment, stdin=subprocess.DEVNULL, check=True)
    sshd.configure_server()
    ann.backup("--to", NAS)


def test_a_key_with_a_passphrase_is_never_asked_for_and_works_through_the_agent(ann, sshd, monkeypatch):
    (sshd.folder / "authorized_keys").write_text(sshd.make_key("user_key", "dummy-phrase"))
    for name, value in answering(ann.folder, "dummy-phrase").items():
        monkeypatch.setenv(name, value)
    for lines in (["Host nas", "ProxyJump jump"], ["BatchMode no"]):
        sshd.configure_client(*lines)
        assert "accepted no SSH key" in ann("target", "add", NAS, code=1).stderr
    assert not (ann.folder / "asked").exists()
    monkeypatch.setenv("SSH_AUTH_SOCK", path := str(ann.folder / "agent"))
    with subprocess.Popen(["ssh-agent", "-D", "-a", path], stdout=subprocess.PIPE) as agent:
        try:
            agent.stdout.readline()
            subprocess.run(["ssh-add", sshd.folder / "user_key"], check=True)
            ann.backup("--to", NAS)
        finally:
            agent.terminate()


async def test_a_jump_host_a_noisy_login_and_settings_for_interactive_use_do_no_harm(sshd):
    sshd.configure_server(sftp="echo Welcome; echo Hello >&2; /usr/lib/openssh/sftp-server")
    interactive = ("RequestTTY force", "RemoteCommand false", "ForwardAgent yes", "LocalForward 8080 127.0.0.1:8081")
    sshd.configure_client("Host nas", "ProxyJump jump", f"ControlPath {sshd.folder}/master", *interactive)
    async with connected() as remote:
        await remote.bucket().put("a", [b"\n~.\r\n"])
    assert (sshd.home / "a").read_bytes() == b"\n~.\r\n" and len(sshd.connections) == 2
    command = ["ssh", "-G", *ssh_command(remote.location)[1:]]
    settings = await asyncio.to_thread(subprocess.check_output, command, text=True)
    assert not re.search("forwardagent yes|localforward|controlpath", settings)


async def test_links_are_not_followed_except_for_the_folder_of_the_target(sshd, tmp_path):
    write(outside := tmp_path / "outside", {"file": "private"})
    (real := tmp_path / "real").mkdir()
    (sshd.home / "capsa-target").symlink_to(real)
    (real / "folder").symlink_to(outside)
    (real / "file").symlink_to(outside / "file")
    async with connected() as remote:
        bucket, name = remote.bucket(), "capsa-target/folder/file"
        assert await bucket.get("capsa-target/file", 0, 9) is None and await bucket.page("capsa-target", "") == []
        await bucket.put("capsa-target/file", [b"new"])
        for call in (bucket.get(name, 0, 9), bucket.put(name, [b"new"]), bucket.delete(name)):
            with pytest.raises(BucketRefusedError, match="is a link"):
                await call
    assert read(outside) == {"file": "private"}


async def test_an_ssh_that_dies_during_an_upload_is_started_again(sshd):
    children = []

    async def start(location):
        children.append(await start_ssh(location))
        return children[-1]

    def pieces():
        yield bytes(5_000_000)
        children[0].kill()
        yield bytes(5_000_000)

    async with connected(start) as remote:
        with pytest.raises(BucketError, match="connection was lost"):
            await remote.bucket().put("a", pieces())
        assert await remote.bucket().get("a", 0, 1) is None
    assert [child.exit_status for child in children] == [-9, 0]


async def test_a_server_that_hangs_in_a_request_gets_a_new_connection(sshd, monkeypatch):
    os.mkfifo(pipe := sshd.home / "pipe")  # the server hangs while it opens this
    async with connected() as remote:
        await remote.bucket().put("a", [b"data"])
        with monkeypatch.context() as patch, pytest.raises(BucketError, match="does not answer"):
            patch.setattr("capsa.stores.targets.remote.sftp.session.SILENCE_SECONDS", 1)
            await remote.bucket().get("pipe", 0, 1)
        os.close(os.open(pipe, os.O_RDWR))
        assert (await remote.bucket().get("a", 0, 9))[0] == b"data"


def test_a_backup_continues_after_dropped_connections_and_its_unfinished_files_are_collected(
    ann, sshd, monkeypatch, days
):
    ann.backup("--to", NAS)
    rename, seen = Upload.rename, set()

    def drop_once(upload, path):
        if path not in seen:
            seen.add(path)
            sshd.drop_connections()
        return rename(upload, path)

    write(ann.docs, {"note": "second"})
    with monkeypatch.context() as patch:
        patch.setattr(Upload, "rename", drop_once)
        ann.backup("--to", NAS)
    days(2)
    ann.backup()
    assert seen and not list(sshd.home.rglob("*.part"))
    ann.recover(NAS)
    assert ann.restored() == read(ann.docs)


def test_a_full_server_says_so_and_keeps_the_last_backup(ann, sshd, small_disk, monkeypatch):
    monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: path.is_relative_to(small_disk))
    ann.backup("--to", url := sshd.url(small_disk))
    before = read(ann.docs)
    (ann.docs / "large").write_bytes(random.Random(0).randbytes(SMALL_DISK_SIZE))
    assert "is full" in ann.backup("--to", url, code=1).stderr
    assert not list(small_disk.rglob("*.part"))
    ann.recover(url)
    assert ann.restored() == before


@pytest.mark.parametrize(
    ("trouble", "words"),
    [
        (lambda sshd: os.environ.update(PATH=str(sshd.home)), "needs the program ssh"),
        (lambda sshd: sshd.configure_client("Port 1"), "out of reach"),
        (lambda sshd: sshd.configure_client("Nonsense yes"), "Bad configuration option"),
        (lambda sshd: sshd.configure_server(sftp=""), "does not offer SFTP"),
        (lambda sshd: sshd.configure_server("ForceCommand echo Account disabled"), "Account disabled"),
        (lambda sshd: sshd.configure_server(sftp="internal-sftp -R"), "denies this account access"),
        (lambda sshd: sshd.make_key("host_key"), "host key has changed"),
        (lambda sshd: (sshd.folder / "user_key").chmod(0o644), "readable only by you"),
    ],
)
def test_a_failed_backup_names_its_cause(ann, sshd, trouble, words):
    ann.backup("--to", NAS)
    trouble(sshd)
    write(ann.docs, {"note": "second"})
    assert words in ann.backup("--to", NAS, code=1).stderr


def test_a_server_that_never_greets_is_out_of_reach(ann, sshd):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        assert "out of reach" in ann("target", "add", sshd.url("/", silent.getsockname()[1]), code=1).stderr


def schedule_overdue_backup(ann, days):
    days(-2)
    ann.backup("--to", NAS, "--every", "1d")
    days(2)
    write(ann.docs, {"note": "scheduled"})


def has_run(ann):
    return len(ann("snapshots").documents) == 2


def test_a_scheduled_run_reaches_the_server(ann, days):
    schedule_overdue_backup(ann, days)
    with TODAY.up(ann.home):
        until(lambda: has_run(ann) and ann("target", "list").last["current"], "the server has the second backup")
    ann.recover(NAS)
    assert ann.restored() == read(ann.docs)


def test_a_scheduled_run_reports_a_server_that_wants_a_password(ann, sshd, days):
    before = read(ann.docs)
    schedule_overdue_backup(ann, days)
    sshd.configure_server("PubkeyAuthentication no", "PasswordAuthentication yes")
    with TODAY.up(ann.home):
        until(lambda: has_run(ann) and "cannot enter a password" in str(run(ann.home, "status")), "the status says why")
    sshd.configure_server()
    ann.recover(NAS)
    assert ann.restored() == before
