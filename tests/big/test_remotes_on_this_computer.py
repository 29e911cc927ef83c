"""Remote locations that lead back to this computer, by the configuration of real ssh and rclone."""

from __future__ import annotations

import socket

import pytest

from capsa.api.targets.addresses import is_on_same_disk
from capsa.core.control.targets import TargetAddress
from tests.frontends.cli.commands.backing import read
from tests.frontends.cli.commands.target_owner import ann
from tests.sshd import running_sshd

__all__ = ["ann"]
pytestmark = pytest.mark.big


@pytest.fixture(autouse=True)
def _remotes(own_loopback, ann, monkeypatch):
    aliases = {"docs": ann.docs, "nested": "docs:a", "usb": f"here:{ann.usb}", "loop": "loop:", "brief": ":memory:"}
    sections = [f"[{name}]\ntype = alias\nremote = {remote}\n" for name, remote in aliases.items()]
    sections += ["[here]\ntype = local\n", "[ram]\ntype = memory\n", "[dav]\ntype = webdav\n"]
    sections += [
        f'[mixed]\ntype = union\nupstreams = dav: "{ann.docs}/a b:nc"\n',
        "[overlay]\ntype = union\nupstreams = dav: docs::ro\n",
        "[both]\ntype = combine\nupstreams = near=docs: far=dav:\n",
    ]
    (config := ann.folder / "rclone.conf").write_text("".join(sections))
    monkeypatch.setenv("RCLONE_CONFIG", str(config))
    monkeypatch.setenv("RCLONE_CONFIG_VARIABLE_TYPE", "local")


async def test_a_remote_is_followed_to_its_disk(ann):
    for name in ("here", "docs", "nested", "variable", "mixed"):
        assert await is_on_same_disk(TargetAddress(f"rclone:{name}:{ann.folder}/new".encode()), ann.docs), name
    for name in ("usb", "loop", "dav", "unknown", "overlay"):
        assert not await is_on_same_disk(TargetAddress(f"rclone:{name}:{ann.folder}/new".encode()), ann.docs), name


async def test_a_combined_remote_is_judged_by_the_upstream_of_the_path(ann):
    assert await is_on_same_disk(TargetAddress(b"rclone:both:near/backups"), ann.docs)
    assert not await is_on_same_disk(TargetAddress(b"rclone:both:far/backups"), ann.docs)


def test_the_own_ssh_server_on_another_port_is_recognised_by_the_target(ann, monkeypatch):
    (folder := ann.folder / "backups").mkdir()
    with running_sshd(ann.folder / "sshd") as sshd:
        monkeypatch.setenv("PATH", sshd.environment["PATH"])
        ann.backup("--to", sshd.url(folder), code=4)
        assert ann("target", "list").last["same_disk"]
        ann.recover(sshd.url(folder))
        assert ann("target", "list").last["same_disk"]
        ann("target", "add", sshd.url(ann.usb))
        assert not ann("target", "list").last["same_disk"]


def test_a_remote_inside_the_folder_is_no_independent_copy_and_is_not_backed_up(ann):
    files = read(ann.docs)
    ann.backup("--to", "rclone:docs:", code=4)
    assert ann("target", "list").last["same_disk"]
    ann.backup("--to", "rclone:usb:")
    assert ann.restored() == files


@pytest.mark.parametrize("name", ["ram", "brief"])
def test_a_remote_in_memory_is_refused(ann, name):
    assert "only in memory" in ann.backup("--to", f"rclone:{name}:backups", code=2).stderr


@pytest.mark.parametrize(
    ("settings", "is_here"),
    [
        (["Port 22"], True),
        (["Port 22", f"HostName {socket.gethostname()}"], True),
        (["Port 2222"], False),
        (["Port 22", "ProxyCommand false"], False),
        (["Port 22", "HostName nas.invalid"], False),
    ],
)
async def test_the_own_ssh_server_is_told_from_a_tunnel_without_connecting(ann, monkeypatch, settings, is_here):
    with running_sshd(ann.folder / "sshd") as sshd:
        sshd.configure_client(*settings)
        monkeypatch.setenv("PATH", sshd.environment["PATH"])
        for path, is_same_disk in ((ann.folder, is_here), ("/~/backups", is_here), (ann.usb, False)):
            assert await is_on_same_disk(TargetAddress(f"sftp://nas{path}".encode()), ann.docs) == is_same_disk
