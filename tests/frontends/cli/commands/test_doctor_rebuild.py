"""`doctor --rebuild`: the index comes back from what is stored, and from nothing else."""

from __future__ import annotations

import json
import random
import shutil
from pathlib import Path
from typing import Any

import pytest

from capsa.api.home.folder import DataDirectory
from capsa.frontends.cli import main
from tests.frontends.cli.inprocess import run
from tests.frontends.cli.networks import Network

CONTENT = random.Random(1).randbytes(3_072_000)


@pytest.fixture(scope="module")
def pristine(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A home with a file in it, made once."""
    folder = tmp_path_factory.mktemp("rebuilding")
    (folder / "song").write_bytes(CONTENT)
    home = folder / "home"
    assert main(["--home", str(home), "init", "--no-passphrase", "--copies", "0", "--quiet", "--json"]) == 0
    assert run(home, "put", str(folder / "song")).code == 0
    return home


@pytest.fixture
def home(pristine: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(pristine, tmp_path / "home"))


def rebuild(home: Path, capfd: pytest.CaptureFixture[str]) -> tuple[int, dict[str, Any]]:
    capfd.readouterr()
    code = main(["--home", str(home), "--json", "doctor", "--rebuild"])
    return code, json.loads(capfd.readouterr().out)


@pytest.mark.safety
@pytest.mark.parametrize("what", ["whole", "gone", "garbage", "truncated"])
def test_files_are_readable_after_doctor_rebuilds_a_lost_or_damaged_index(
    what: str, home: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    index = home / "store" / "index.db"
    match what:
        case "gone":
            index.unlink()
        case "garbage":
            index.write_bytes(b"\xa5" * 50_000)
        case "truncated":
            index.write_bytes(index.read_bytes()[:8192])
    code, told = rebuild(home, capfd)
    assert code == 0
    assert set(told) == {"segments", "blocks", "claims", "damaged", "seconds"}
    assert (told["segments"], told["damaged"]) == (1, 0)
    assert told["blocks"] >= 4 and told["claims"] >= 1
    assert run(home, "get", "song", "-o", str(tmp_path / "song")).code == 0
    assert (tmp_path / "song").read_bytes() == CONTENT


@pytest.mark.gate
def test_what_is_damaged_is_counted(home: Path, capfd: pytest.CaptureFixture[str]) -> None:
    [segment] = (home / "store" / "segments").iterdir()
    shutil.copy(segment, segment.with_name("0000000002.segment.bak"))
    content = bytearray(segment.read_bytes())
    content[64 + 88 + 1000] ^= 1
    segment.write_bytes(content)
    _, before = rebuild(home, capfd)
    assert before["damaged"] == 1
    assert main(["--home", str(home), "doctor", "--rebuild"]) == 0
    assert "The index is rebuilt" in capfd.readouterr().out


def test_a_home_in_use_is_left_alone(home: Path, capfd: pytest.CaptureFixture[str]) -> None:
    before = (home / "store" / "index.db").read_bytes()
    with DataDirectory.open(home).locked():
        code, told = rebuild(home, capfd)
    assert code == 10
    assert told["error"]["kind"] == "home_in_use"
    assert (home / "store" / "index.db").read_bytes() == before


@pytest.mark.steady
def test_a_running_nodes_index_is_left_alone(network: Network) -> None:
    assert run(network.home("ben"), "doctor", "--rebuild").code == 10


def test_a_newer_capsas_index_is_left_alone(home: Path, capfd: pytest.CaptureFixture[str]) -> None:
    import apsw

    database = apsw.Connection(str(home / "store" / "index.db"))
    database.pragma("user_version", 1000)
    database.close()
    before = (home / "store" / "index.db").read_bytes()
    code, told = rebuild(home, capfd)
    assert (code, told["error"]["kind"]) == (10, "home")
    assert (home / "store" / "index.db").read_bytes() == before


def test_there_must_be_a_home(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    code, told = rebuild(tmp_path / "none", capfd)
    assert (code, told["error"]["kind"]) == (10, "home")
