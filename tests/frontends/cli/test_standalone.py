"""A person with one computer and a disk reads only what applies, and gets advice that works without a network."""

from __future__ import annotations

import re
import time

import pytest

from capsa.api.runtime import SystemClock
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.listing import find_recorded_snapshots
from capsa.api.targets import addresses
from capsa.core.snapshots.runs import PINNED
from tests.frontends.cli.disk_owner import Computer
from tests.frontends.cli.lockers import make_locked

pytestmark = pytest.mark.full
NETWORK = re.compile(r"\b(?:peers?|port|node|members?|network|others|other computers|remote|reachable|capsa up)\b")


@pytest.fixture
def ann(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(addresses, "disk_of", lambda path: "usb" in path.parts[-3:])
    computer = Computer(tmp_path, capsys)
    (computer.home / "capsa.toml").write_text('listen = ["tcp://127.0.0.1:0"]\n')
    return computer


@pytest.mark.parametrize("command", ["status", "doctor"])
def test_the_network_is_shown_only_on_request(ann, command):
    assert not NETWORK.findall(empty := ann.text(command))
    assert "capsa target add DISK" in empty
    ann.back_up()
    assert not NETWORK.findall(shown := ann.text(command))
    assert "Your 2 files are safe on usb" in shown
    assert {"peers", "capsa up"} <= set(NETWORK.findall(ann.text(command, "--verbose")))
    assert "'peers'" in str(ann.last(command))


def test_a_stopped_node_is_to_be_started_by_its_service_if_it_has_one(ann, monkeypatch):
    monkeypatch.setattr("capsa.frontends.service.homes.installed_service", lambda root: root == ann.home)
    for shown in (ann.text("status", "--verbose"), ann.text("peers")):
        assert "capsa service start" in shown and "capsa up" not in shown


def test_the_network_is_shown_while_any_invite_is_open(ann, monkeypatch):
    assert "capsa copies 2" in ann.text("invite")
    ann("invite", "--expires", "1min")
    for days, is_shown in ((1, True), (3, False)):
        monkeypatch.setattr(SystemClock, "now", lambda _, days=days: time.time() + days * 86400)
        assert ["capsa up" in ann.text(command) for command in ("status", "doctor")] == [is_shown] * 2


def test_a_server_is_told_that_it_does_not_run(ann):
    (ann.home / "capsa.toml").write_text('s3 = "127.0.0.1:4750"\n')
    assert "The node is not running" in ann.text("status")


def test_an_error_of_a_network_check_is_shown_because_it_decides_the_exit_status(ann):
    (ann.home / "capsa.toml").write_text('listen = ["wss://127.0.0.1:0"]\n')
    assert "error port" in ann.text("doctor")


def test_a_schedule_calls_for_the_service(ann):
    ann.back_up("--daily", "03:00")
    for command in ("status", "doctor"):
        assert "capsa service install" in (shown := ann.text(command))
        assert "capsa up" not in shown.replace("If this computer has no service manager, run 'capsa up'", "")
        assert not re.search(r"\dT\d\d:", shown)


@pytest.mark.parametrize("words", ["cp docs/note copy", "mv docs/note moved", "snapshot"])
def test_a_change_outside_a_backup_calls_for_an_update_of_the_disk(ann, words):
    ann.back_up()
    assert "capsa target sync" in (shown := ann.text(*words.split()))
    assert not NETWORK.findall(shown)
    assert ann("target", "sync")[0] == 0
    assert ann.last("status")[1]["files"]["safety"] == "safe"


@pytest.mark.parametrize("reason", ["on this computer only", "on the same disk"])
def test_an_incomplete_snapshot_comes_with_its_reason(ann, reason):
    (beside := ann.usb.with_name("beside")).mkdir()
    assert ann("backup", str(ann.docs), *(["--to", str(beside)] if "disk" in reason else []))[0] == 4
    for words in (["snapshots"], ["snapshot"], ["ls"], ["backup", str(ann.docs)]):
        assert reason in (shown := ann.text(*words))
        assert "DISK" in shown
    assert ann("target", "add", str(ann.usb))[0] == 0
    assert "incomplete" not in ann.text("snapshots").lower()


def test_a_first_backup_leaves_a_count_for_locked_keys(ann, monkeypatch, capsys):
    ann.home = make_locked(ann.home.with_name("locked"), "a secret").root
    capsys.readouterr()
    monkeypatch.setenv("CAPSA_PASSPHRASE", "a secret")
    for _ in range(2):
        ann.back_up()
        assert ann.text("status").startswith("ok: Your 2 files are safe on usb")


def test_a_disk_does_not_lack_a_snapshot_whose_pin_alone_is_new(ann):
    async def pin_all(connection):
        async with snapshot_service(connection) as service:
            await service.rename(await find_recorded_snapshots(connection), PINNED)

    ann.back_up()
    ann.back_up_unplugged()
    ann.call(pin_all)
    assert f"lacks snapshot {ann.last('snapshots')[1]['id']};" in ann.text("status")


def test_the_status_has_the_remedy_of_each_problem_once(ann):
    ann.back_up("--daily", "03:00")
    for record in ("drill.json", "changes.json"):
        (ann.home / record).write_text("damaged")
    shown = " ".join(ann.text("status").split())
    assert (shown.count("capsa service install"), shown.count("capsa acknowledge --unreadable-records")) == (1, 1)
