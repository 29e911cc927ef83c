"""A bundle for a person who helps: useful, and with nothing secret in it."""

from __future__ import annotations

import json
import zipfile
from base64 import b32encode, b64encode, urlsafe_b64encode
from collections.abc import Iterator
from pathlib import Path

import pytest

from capsa.api.home.folder import DataDirectory
from capsa.api.web.endpoint import read_token
from capsa.core.ids import from_base32
from capsa.core.keystore.key_file import OpenKeystore
from capsa.frontends.cli.support.secrets import has_secret, secrets_of
from tests.frontends.cli.inprocess import Capsa

PEOPLE = ("Zebulon", "Quimby's barn")
FILES = ("tax return Hausverkauf 2025.pdf", "Hausverkauf", "letters/to-Mathilda.txt", "Mathilda")
PASSPHRASE = "vexing zephyrs quack"


def forms(secret: bytes) -> Iterator[bytes]:
    """A secret as people and programs write it."""
    yield secret
    yield secret.hex().encode()
    for encode in (b32encode, b64encode, urlsafe_b64encode):
        yield encode(secret).rstrip(b"=")


@pytest.mark.gate
def test_no_secret_and_no_name_is_in_any_file(capsa: Capsa, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    [made] = capsa("init", "--no-passphrase", "--name", PEOPLE[0], "--copies", "0")[1]
    home, log, bundle = DataDirectory.open(capsa.home), tmp_path / "node.log", tmp_path / "bundle.zip"
    for name in FILES:
        (tmp_path / "file").write_text(name)
        assert capsa("put", str(tmp_path / "file"), "--as", name)[0] == 0
    caps = [capsa("share", name)[1][0]["cap"] for name in FILES]
    invite, card = capsa("invite")[1][0]["invite"], capsa("card")[1][0]["card"]
    monkeypatch.setenv("CAPSA_PASSPHRASE", PASSPHRASE)
    keystore = home.keystore()
    assert isinstance(keystore, OpenKeystore)
    device = from_base32((home.root / "keys" / "device").read_text())
    secrets = [home.secret(), device, keystore.entropy, read_token(home.root).encode(), PASSPHRASE.encode()]
    secrets += [text.encode() for text in (made["phrase"], *caps, invite, card, *PEOPLE, *FILES)]

    planted = [form.decode("latin-1") for secret in secrets for form in forms(secret)]
    lines = [
        f"2026-12-20 18:00:00,000 WARNING capsa.node: cannot read {text}: No space left on device." for text in planted
    ]
    lines += [
        json.dumps({"level": "info", "message": f"lost {text}", "fields": {"a": text, text: 1}}) for text in planted
    ]
    log.write_text("\n".join([*lines, *planted]), encoding="utf-8")
    (home.root / "capsa.toml").write_text(
        f'log_file = "{log}"\nzone = "{PEOPLE[1]}"\npeers = ["tcp://zebulons-laptop.example.net:4747"]\n'
        'on_problem = ["curl", "--user", "ann:letters", "-d", "+491701234567"]\n'
        'ntfy_url = "http://127.0.0.1:9/letters"\nhealthcheck_url = "http://127.0.0.1:9/photos"\n'
        '[[keep]]\nfolder = "/photos"\nkey = "letters"\nexclude = ["letters"]\n'
    )

    code, [told] = capsa("support-bundle", "-o", str(bundle))
    assert (code, told["left_out"]) == (0, [])
    with zipfile.ZipFile(bundle) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    assert [each["name"] for each in told["files"]] == list(files)
    for name, data in files.items():
        text = data.lower()
        found = [form for secret in secrets for form in forms(secret) if form.lower() in text]
        assert not found, name
        assert not any(part in text for part in (b"zebulon", b"quimby", b"hausverkauf", b"mathilda", b"example.net")), (
            name
        )
        assert str(tmp_path).lower().encode() not in text, name
    assert not any(word in files["settings.json"] for word in (b"curl", b"letters", b"photos", b"4917"))
    assert json.loads(files["settings.json"]).items() >= {("ntfy_url", "***"), ("healthcheck_url", "***")}
    assert b"No space left on device" in files["log.txt"]
    assert json.loads(files["doctor.json"]) and json.loads(files["status.json"])["status"]["admitted"]
    assert all(name in files["README.txt"].decode() for name in files if name != "README.txt")
    assert capsa("support-bundle", "-o", str(bundle))[0] == 7  # it is there


def test_a_secret_that_slipped_through_is_seen_in_each_of_its_forms(alone: Capsa) -> None:
    home = DataDirectory.open(alone.home)
    secrets = secrets_of(home)
    for form in forms(home.secret()):
        assert has_secret(b"the log says " + form.lower() + b".", secrets)
    assert not has_secret(b"the log says nothing", secrets)


def bundled(capsa, path):
    """Make a bundle, and return the text of all its files."""
    code, [told] = capsa("support-bundle", "-o", str(path))
    assert (code, told["left_out"]) == (0, [])
    with zipfile.ZipFile(path) as archive:
        return "\n".join(archive.read(name).decode() for name in archive.namelist())


@pytest.mark.gate
def test_passwords_of_digits_or_common_words_stay_out_when_commands_print_them(alone, tmp_path):
    lines = [
        "+ dump --password=48392017 thief",
        "access denied for thief",
        '{"password": 11223344}',
        "2026-12-20 18:00:00,000 WARNING capsa.alarms: on_problem cannot be run: tell -p tuesday: No such file",
        "2026-12-20 18:00:00,000 WARNING capsa.node: 90817263 was refused after 123456 bytes",
    ]
    (log := tmp_path / "log").write_text("\n".join(lines))
    (alone.home / "capsa.toml").write_text(
        f"log_file = '{log}'\non_problem = ['tell -p tuesday']\n[[keep]]\nfolder = '/dump'\nkey = 'dump'\n"
        "before = 'dump --password=48392017 \"thief\"'\nafter = 'login -p90817263'\nstdin_from = 'key=january;dump'\n"
    )
    text = bundled(alone, tmp_path / "bundle.zip")
    assert not [one for one in ("48392017", "90817263", "11223344", "thief", "tuesday", "january") if one in text]
    assert "was refused after 123456 bytes" in text and "access denied for" in text and '"stdin_from": "***"' in text


@pytest.mark.gate
@pytest.mark.parametrize("line", ["before = {} # why", "befor = “{}”", "after = ['{}']", "every = '{}'", "{}"])
def test_an_error_in_the_settings_does_not_bring_a_command_into_the_bundle(alone, tmp_path, line):
    line = line.format("dump thief --password=48392017")
    (alone.home / "capsa.toml").write_text(f"[[keep]]\nfolder = '/dump'\n{line}\n", encoding="utf-8")
    text = bundled(alone, tmp_path / "bundle.zip")
    assert "48392017" not in text and "thief" not in text


@pytest.mark.gate
def test_a_command_is_redacted_in_the_log_although_the_settings_are_not_utf_8(alone, tmp_path, monkeypatch):
    (alone.home / "capsa.toml").write_text("# Jörg\n[[keep]]\nbefore = 'login thief'\n", encoding="cp1252")
    monkeypatch.setattr("capsa.frontends.cli.support.contents._service_log", lambda root: "access denied for thief")
    text = bundled(alone, tmp_path / "bundle.zip")
    assert "access denied for" in text and "thief" not in text
