"""WebDAV while computers sleep or are lost, and while the keys are locked."""

from __future__ import annotations

import socket
from contextlib import ExitStack

import pytest

import capsa
from capsa.api.home.settings import HomeSettings, write_settings
from capsa.frontends.cli import main
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.dav.conftest import ALL, LOCK, Drive, patch, up
from tests.frontends.s3.meeting import meet

pytestmark = pytest.mark.steady


def test_what_succeeded_outlives_the_computer_and_nothing_succeeds_alone(tmp_path):
    ann, ben, new = (tmp_path / name for name in ("ann", "ben", "new"))
    (tmp_path / "phrase").write_text(run_well(ann, "init", "--name", "Ann", "--copies", "1").last["phrase"])
    with ExitStack() as nodes:
        node = nodes.enter_context(up(ann))
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann, "invite").last["invite"].encode())
        holder = nodes.enter_context(up(ben, dav="off"))
        assert holder.dav is None
        meet(ann)
        drive = Drive(ann, node.dav, "--folder", "d", *ALL, folder="d")
        assert drive.key["dav"] == f"{node.dav}/d/"
        drive(201, "MKCOL", "empty")
        drive(201, "PUT", "a", b"old", x_oc_mtime="86400")
        drive(207, "PROPPATCH", "a", patch("<Z:a>1</Z:a>"))
        before = drive.found("a")

        holder.stop()
        for method, name, body in (("PUT", "a", b"new"), ("MKCOL", "e", None), ("LOCK", "b", LOCK)):
            assert b"No other computer" in drive(503, method, name, body).body
        drive(424, "PUT", "a", b"new", user_agent="WebDAVFS/3.0.0 (03008000) Darwin/23.1.0")  # 503: "no such file"
        for method in ("MOVE", "COPY"):
            drive.move(503, "a", "c", method)
        assert (drive.names(), drive.read("a")) == (["a", "empty/"], b"old")
        nodes.enter_context(up(ben, listen=holder.listen[0], dav="off"))
        meet(ann)
        drive(201, "PUT", "b", b"not locked")
        node.kill()

        run_well(new, "recover", run_well(ben, "card").last["card"], "--phrase-file", str(tmp_path / "phrase"))
        drive = Drive(new, nodes.enter_context(up(new)).dav, "--folder", "d", *ALL, folder="d")
        assert (drive.names(), drive.found("a"), drive.read("a")) == (["a", "b", "empty/"], before, b"old")
        drive.move(204, "b", "a")
        assert drive.history("a") == {1: b"old", 2: b"not locked"}


@pytest.mark.full
def test_locked_keys_are_a_refusal_with_its_reason_and_the_address_is_remembered(tmp_path):
    home, file = tmp_path / "ann", tmp_path / "passphrase"
    capsa.create_home(home, name="Ann", copies=0, passphrase="open sesame")
    file.touch(0o600)
    file.write_text("open sesame")
    assert run(home, "up", "--dav", "0.0.0.0:4751").code == 2
    with up(home):
        pass
    with NodeProcess.started(home) as node:
        drive = Drive(home, node.dav, "--folder", "d", folder="d")
        assert b"capsa unlock" in drive(403, "PUT", "a", b"").body
        assert "refused by WebDAV" in str(run(home, "doctor").last["checks"])
        run_well(home, "unlock", "--passphrase-file", str(file))
        drive(201, "PUT", "a", b"")


@pytest.mark.parametrize("computer", ["Anns-MacBook", "Anns-MacBook.local"])
def test_a_key_comes_with_addresses_for_other_devices_if_they_can_reach_it(tmp_path, capsys, monkeypatch, computer):
    monkeypatch.setattr(socket, "gethostname", lambda: computer)
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    for name, host in (("near", "127.0.0.1"), ("far", "0.0.0.0")):
        write_settings(home, HomeSettings(dav=f"https://{host}:4751"))
        assert not main(["--home", str(home), "access", "add", name, "--folder", "a b"])
        said = capsys.readouterr().out
        assert ("https://Anns-MacBook.local:4751/a%20b/ or https://" in said) is (name == "far")
