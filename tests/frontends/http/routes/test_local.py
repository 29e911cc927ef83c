"""Routes for the owner at the computer itself: who reaches them, and the settings."""

from __future__ import annotations

import re

import pytest

import capsa
from capsa.api.home.settings import HomeSettings, read_settings, write_settings
from capsa.api.keystore.unattended import SAVED_FILE
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.frontends.http.app import OPERATIONS
from capsa.frontends.http.logins import Logins
from tests.api.household import fill
from tests.frontends.cli.inprocess import run_well
from tests.frontends.http.conftest import SignedIn, Site

pytestmark = pytest.mark.steady


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    home = tmp_path_factory.mktemp("local") / "ann"
    capsa.create_home(home, name="Ann", copies=0)
    write_settings(home, HomeSettings(http_hosts=("files.example.net",)))
    desktop = {"HOME": str(home.parent), "DBUS_SESSION_BUS_ADDRESS": f"unix:path={home}/no-bus"}
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0", environment=desktop) as node:
        yield Site(home, str(node.http))


def test_only_the_browser_of_capsa_web_reaches_this_computer(site):
    own = site.sign_in(site.local_link())
    key = site.local("POST", "/settings/keys", {"name": "all", "folder": None, "can": ["read"]}).json
    signed_by_token = Logins(lambda: site.token, SystemClock(), SystemEntropy(), lambda: site.token)
    forged = signed_by_token.make_session(local=True)
    forger = SignedIn(site, forged.path.rstrip("/"), f"{own.cookie.partition('=')[0]}={forged.cookie}")
    others = {
        "the token": (site, {"Authorization": f"Bearer {site.token}"}),
        "a key": (site, {"Authorization": f"Bearer {key['secret']}"}),
        "a link for the token": (site.sign_in(site.call("POST", "/logins", capsa_local="x").json["path"]), {}),
        "a link of the page": (site.sign_in(site.local("POST", "/logins").json["path"]), {}),
        "the token's signature": (forger, {}),
        "a web server": (own, {"Host": "files.example.net"}),
        "one that hides its name": (own, {"X-Forwarded-For": "192.0.2.1"}),
    }
    guarded = [one for one in OPERATIONS if re.search("/local/|/settings(?!/copies)", one.path)]
    assert len(guarded) > 10
    for who, (client, headers) in others.items():
        assert client.ask("GET", "/api/v1/files", headers=headers).status == 200, who
        assert {client.ask(one.method, one.path, headers=headers).status for one in guarded} == {403}, who
    assert site.local("GET", "/local/folders?path=~").json["folders"] == ["ann"]
    assert site.ask("GET", site.call("POST", "/logins").json["path"].replace("=", "=local")).status == 403


def test_settings_hold_at_once_and_are_remembered(site):
    new = {"name": "<b>Attic</b>", "capacity": 10**9, "limit_upload": 250_000}
    assert site.local("PATCH", "/settings", new | {"pause": 3600}).json["paused_until"]
    for wrong in ({"name": " "}, {"name": "a\nb"}, {"pause": 10**6}, {"limit_upload": 1}):
        assert site.local("PATCH", "/settings", {"capacity": 5, **wrong}).status == 400
    assert site.local("PATCH", "/settings", {"pause": 0}).json.items() >= (new | {"paused_until": None}).items()
    [node] = site.call("GET", "/peers").json["nodes"]
    assert (node["name"], node["capacity"], read_settings(site.home).limit_upload) == tuple(new.values())


def test_a_key_is_shown_once_and_ends_at_once(site):
    made = site.local("POST", "/settings/keys", {"name": "scanner", "folder": "scans", "can": ["read"]}).json
    login = {"Authorization": f"Bearer {made['secret']}"}
    assert made["secret"].encode() not in site.local("GET", "/settings/keys").body
    assert site.ask("GET", "/api/v1/files", headers=login).status == 200
    assert site.local("DELETE", f"/settings/keys/{made['id']}").status == 200
    assert site.ask("GET", "/api/v1/files", headers=login).status == 401
    refused = site.local("POST", "/settings/keys", {"name": "x", "folder": "/", "can": ["read"]})
    assert refused.status == 400 and b"--" not in refused.body


@pytest.mark.full
def test_backups_keep_their_way_to_the_keys_when_the_passphrase_changes(site):
    def put(what, **body):
        return site.local("PUT", f"/settings/{what}", body).status

    assert put("passphrase", new="first one") == 200
    assert not site.local("GET", "/local/backups").json["unattended"]
    assert put("passphrase", new=None) == put("passphrase", old="wrong", new="x y") == 400, "open keys are not enough"
    assert put("unattended", passphrase="wrong", place="file") == 400
    assert put("unattended", passphrase="first one", place="file") == 200
    assert put("passphrase", old="first one", new="zwölf Boxer") == 200
    saved = site.home / SAVED_FILE
    assert (saved.read_text(), saved.stat().st_mode & 0o77) == ("zwölf Boxer", 0)
    assert site.local("GET", "/local/backups").json["unattended"]
    assert site.local("DELETE", "/settings/unattended").status == 200
    assert not saved.exists()
    (own := site.home.with_name("own")).write_text("zwölf Boxer")
    write_settings(site.home, HomeSettings(passphrase_file=str(own)))
    assert put("passphrase", old="zwölf Boxer", new="third one") == 200
    assert (site.local("GET", "/local/backups").json["unattended"], own.read_text()) == (False, "zwölf Boxer")
    assert put("passphrase", old="third one", new=None) == 200


def test_programs_keep_the_hints_that_the_page_does_without(site):
    for key in ("one/a", "two/a"):
        site.file("PUT", key, key.encode())
    assert "--merge" in site.call("POST", "/move", {"source": "one", "to": "two"}).json["hint"]
    assert site.local("POST", "/move", {"source": "one", "to": "two"}).json["hint"] == ""
    assert "--" not in site.local("GET", "/health").json["advice"]


def test_keys_and_backups_that_overlap_are_refused_or_reported(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    photos, key = fill(tmp_path / "photos", "sea.jpg"), {"name": "phone", "can": ["add"]}
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0") as node:
        site = Site(home, str(node.http))
        assert site.local("POST", "/settings/keys", key | {"name": "first", "folder": None}).json["warnings"] == []
        [warning] = site.local("POST", "/local/backups", {"path": str(photos)}).json["warnings"]
        assert warning == "The access key first is for all folders, but can only read the backup photos."
        refused = site.local("POST", "/settings/keys", key | {"folder": "photos/phone"})
        assert refused.status == 409 and b"overlaps the backup photos" in refused.body
        [warning] = site.local("POST", "/settings/keys", key | {"folder": None}).json["warnings"]
        assert "can only read the backup photos" in warning


def test_nothing_is_uploaded_into_a_backup_and_only_this_computer_restores_to_its_disk(tmp_path):
    home, folder = tmp_path / "ann", fill(tmp_path / "Photos", "sea", "lake", *map(str, range(10)))
    capsa.create_home(home, name="Ann", copies=0)
    run_well(home, "backup", str(folder))
    for name in ("sea", "lake"):
        (folder / name).unlink()
    run_well(home, "backup", str(folder))
    with NodeProcess.started(home, "--listen", "none", "--http", "127.0.0.1:0") as node:
        site = Site(home, str(node.http))
        for refused in (
            site.file("PUT", "Photos/new", b"new"),
            site.call("POST", "/uploads", {"key": "Photos/new", "size": 3}),
            site.call("POST", "/folders", {"key": "Photos/new"}),
        ):
            assert refused.status == 409 and "Photos is the backup of a folder on a disk" in refused.json["title"]
        assert site.file("PUT", "Photos of Ben/new", b"new").status == 201
        assert site.call("POST", "/bin/restore", {"key": "Photos/lake"}).json["path"] == ""
        assert site.local("POST", "/bin/restore", {"key": "Photos/sea"}).json["path"] == str(folder / "sea")
    assert [(folder / name).exists() for name in ("sea", "lake")] == [True, False]
