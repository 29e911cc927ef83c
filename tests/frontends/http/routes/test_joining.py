"""Joining a friend through the web UI's routes: everything comes along, or nothing changes and the node runs again."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from contextlib import contextmanager, suppress
from http.client import HTTPException
from pathlib import Path

import pytest

from capsa.api.web.endpoint import saved_address
from capsa.frontends.cli.demo.processes import child_environment, command
from tests.frontends.cli.commands.people import people
from tests.frontends.cli.commands.target_owner import files_of
from tests.frontends.http.conftest import Site
from tests.releases.capsas import until

__all__ = ["people"]
pytestmark = pytest.mark.full

JOIN = "/local/join"
PASSPHRASE = "a long and secret sentence"


class Browser:
    """One session of `capsa web`. It keeps its address and its cookie, whatever happens to the node."""

    def __init__(self, home, url):
        self.site = Site(home, url)
        self.session = self.site.sign_in(self.site.local_link())

    def __call__(self, method, path, body=None):
        return self.session.call(method, path, body)

    def join(self, invite):
        started = self("POST", JOIN, {"invite": invite})
        assert (started.status, started.json.get("state")) == (202, "running"), started.json
        return self.outcome()

    def outcome(self):
        seen = [{}]

        def has_ended():
            # The server does not answer while it restarts.
            with suppress(OSError, HTTPException):
                seen.append(self("GET", JOIN).json)
            return seen[-1].get("state", "running") != "running"

        until(has_ended, "the outcome of joining")
        return seen[-1]


@pytest.fixture
def ben(people):
    return people("Ben").init("--copies", "1").up()


@pytest.fixture
def ann(people):
    ann = people("Ann").init("--copies", "2")
    ann.back_up("--to", ann.usb)
    return ann


def start_node(person):
    return Browser(person.home, person.up().node.http)


def test_backups_from_before_the_join_restore_from_the_friend_and_from_the_disk(ann, ben):
    browser, invite = start_node(ann), ben.invite()
    assert browser("POST", f"{JOIN}/preview", {"invite": f"Hello Ann! {invite}"}).json == {"founder": "Ben"}

    joined = browser.join(invite)

    assert (joined["state"], joined["offer"]["suggested"], ann.network) == ("joined", 1, ben.network)
    assert browser("PUT", "/settings/copies", {"copies": 1}).status == 200
    assert [target["state"] for target in browser("POST", f"{JOIN}/finish").json["targets"]] == ["current"]
    assert browser("GET", JOIN).json["state"] == "none"
    ann.wait_for_copies()
    ann.lose_computer()
    ann.recover_from(ben)
    ann.check_backups()
    ann.lose_computer()
    ben.stop()
    ann.recover("--from", ann.usb)
    assert ann.network == ben.network


def test_spent_invite_is_explained_and_leaves_the_node_running_with_its_keys_unlocked(ann, ben, people):
    browser, network, spent = start_node(ann), ann.network, ben.invite()
    ann("target", "sync")
    disk = files_of(ann.usb)
    people("Cleo")("join", stdin=spent)
    browser("PUT", "/settings/passphrase", {"new": PASSPHRASE})
    browser("POST", "/lock")
    assert browser("POST", JOIN, {"invite": spent}).status == 423
    browser("POST", "/unlock", {"passphrase": PASSPHRASE})

    refused = browser.join(spent)

    assert (refused["state"], ann.network) == ("failed", network)
    assert "ask for a new one" in refused["hint"]
    assert "No member has accepted the invite" in refused["problem"]
    assert browser("POST", f"{JOIN}/finish").status == 409
    assert browser("GET", "/keys").json["unlocked"]
    assert ann("status").last["running"]
    assert json.loads((ann.home / "home.json").read_text())["format"] == 1
    assert files_of(ann.usb) == disk
    ann.check_backups()
    secret = spent.partition(":")[2].encode()
    assert not [path for path in ann.folder.rglob("*") if path.is_file() and secret in path.read_bytes()]
    browser("DELETE", JOIN)
    assert browser("GET", JOIN).json["state"] == "none"


def test_obstacle_that_only_the_stopped_node_shows_is_explained_in_the_words_of_the_web_ui(ann, ben, people):
    laptop = people("Laptop")
    laptop.words = ann.words
    laptop.recover("--from", ann.usb, "--name", "laptop")
    laptop("backup", ann.docs, "--as", "work")
    ann("target", "sync")

    refused = start_node(ann).join(ben.invite())

    assert (refused["state"], "another computer" in refused["problem"]) == ("failed", True)
    assert "capsa " not in refused["hint"]
    assert ann.network != ben.network


def test_known_obstacles_are_refused_at_once(ann, ben, people):
    from_ben = ben.invite()
    cleo = people("Cleo").join_as_new_member(ben)
    anns, cleos, from_ann = start_node(ann), start_node(cleo), ann.invite()
    ben.stop()

    for path in (f"{JOIN}/preview", JOIN):
        assert anns("POST", path, {"invite": "Dear Ann"}).status == 400
        assert "Ben" in anns("POST", path, {"invite": from_ben}).json["hint"]
        crowded = cleos("POST", path, {"invite": from_ann}).json
        assert (crowded["status"], crowded["hint"]) == (409, "Invite the other person instead.")
    assert [browser("GET", JOIN).json["state"] for browser in (anns, cleos)] == ["none", "none"]


def test_only_the_browser_of_capsa_web_may_join(ann, ben):
    browser, body = start_node(ann), {"invite": ben.invite()}
    site = browser.site
    key = browser("POST", "/settings/keys", {"name": "all", "folder": None, "can": ["read"]}).json
    others = {
        "the token": {},
        "an access key": {"Authorization": f"Bearer {key['secret']}"},
    }

    assert {site.call("POST", JOIN, body, **headers).status for headers in others.values()} == {403}
    phone = site.sign_in(site.call("POST", "/logins").json["path"])
    assert phone.call("POST", JOIN, body).status == 403
    assert browser("GET", JOIN).json["state"] == "none"


def test_killed_attempt_is_reported_as_interrupted_and_can_be_repeated(ann, ben):
    browser, invite = start_node(ann), ben.invite()
    # The system still accepts connections for a suspended friend, so the attempt begins but cannot succeed.
    with suspended(ben.node.pid):
        assert browser("POST", JOIN, {"invite": invite}).status == 202
        os.kill(joining_process_of(ann.node.pid), signal.SIGKILL)
        interrupted = browser.outcome()

    assert (interrupted["state"], "interrupted" in interrupted["problem"]) == ("failed", True)
    assert browser.join(invite)["state"] == "joined"


@contextmanager
def suspended(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def joining_process_of(node):
    children = " ".join(path.read_text() for path in Path(f"/proc/{node}/task").glob("*/children")).split()
    [pid] = [int(child) for child in children if b"join_process" in Path(f"/proc/{child}/cmdline").read_bytes()]
    return pid


@pytest.mark.parametrize("node", ["runs apart", "is run by the command"])
def test_web_ui_of_capsa_web_goes_on_in_the_new_network(ann, ben, node):
    if node == "runs apart":
        ann.up("--http", "off")
    words = command(ann.home, "web", "--no-open")
    with subprocess.Popen(words, stdout=subprocess.DEVNULL, env=child_environment()) as web:
        try:
            until(lambda: saved_address(ann.home), "the web UI")
            browser = Browser(ann.home, saved_address(ann.home))

            assert browser.join(ben.invite())["state"] == "joined"

            assert browser("PUT", "/settings/copies", {"copies": 1}).status == 200
            assert [target["state"] for target in browser("POST", f"{JOIN}/finish").json["targets"]] == ["current"]
        finally:
            web.terminate()
