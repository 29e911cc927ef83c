"""An owner's keys in a keychain that is a dictionary."""

from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from capsa.api.home.folder import DataDirectory
from capsa.api.keystore.keychain import Keychain, forget_keys, recall_keys, remember_keys, system_keychain
from capsa.core.keystore.key_file import SealedKeystore
from capsa.errors import RefusedError

SECRET = "correct horse"


class Pocket:
    """A keychain that may refuse."""

    def __init__(self) -> None:
        self.kept: dict[tuple[str, str], str] = {}
        self.locked = False

    def get_password(self, service: str, username: str) -> str | None:
        self._check()
        return self.kept.get((service, username))

    def set_password(self, service: str, username: str, password: str) -> None:
        self._check()
        self.kept[service, username] = password

    def delete_password(self, service: str, username: str) -> None:
        self._check()
        del self.kept[service, username]

    def _check(self) -> None:
        if self.locked:
            raise OSError("a window was closed")


@pytest.mark.gate
def test_keys_come_back_until_they_are_forgotten_and_only_if_they_fit(tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "ann", passphrase=SECRET)
    home, pocket = DataDirectory.open(tmp_path / "ann"), Pocket()
    keystore = home.keystore()
    assert isinstance(keystore, SealedKeystore)
    entropy = keystore.reveal(home.owner, SECRET)

    def find() -> Keychain:
        return pocket

    assert recall_keys(home, find) is None
    remember_keys(home, entropy, find)
    assert recall_keys(home, find) == entropy
    pocket.locked = True
    assert recall_keys(home, find) is None
    with pytest.raises(RefusedError, match="refused"):
        remember_keys(home, entropy, find)
    pocket.locked = False
    [place] = pocket.kept
    for wrong in ("", "no base32 !", "a" * 52):
        pocket.kept[place] = wrong
        assert recall_keys(home, find) is None
    forget_keys(home, find)
    forget_keys(home, find)
    assert not pocket.kept


def test_without_a_session_there_is_no_keychain_and_no_file_in_its_place(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DBUS_SESSION_BUS_ADDRESS", "unix:path=/nowhere")
    monkeypatch.setenv("PYTHON_KEYRING_BACKEND", "keyrings.alt.file.PlaintextKeyring")
    with pytest.raises(RefusedError, match="keychain"):
        system_keychain()
