"""The manual suffices to write a node in another language: a client made from it joins, and fetches a block."""

from __future__ import annotations

import ast
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from capsa.core.files.caps import parse_cap
from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.core.files.packed import text
from tests.node.network import noise

CLIENT = Path(__file__).with_name("client.py")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Return Ann's node, whose only member she is."""
    home = tmp_path_factory.mktemp("porting") / "ann"
    run_well(home, "init", "--name", "Ann", "--no-passphrase")
    with NodeProcess.started(home, "--listen", "tcp://127.0.0.1:0") as node:
        yield node


def run_client(invite: str, cap: str) -> subprocess.CompletedProcess[bytes]:
    """Run the client as its docstring says."""
    command = [sys.executable, "-W", "error", str(CLIENT), cap]
    return subprocess.run(command, input=invite.encode(), capture_output=True, check=False, timeout=120)


@pytest.mark.full
@pytest.mark.parametrize(
    ("size", "packed"), [(100, False), (3_000_000, False), (5_000_000, True)], ids=["one frame", "many frames", "packs"]
)
def test_a_client_made_from_the_manual_joins_and_fetches(node: NodeProcess, size: int, *, packed: bool) -> None:
    content = text(size) if packed else noise(size)
    run_well(node.home, "put", "-", "--as", f"{size}", "--copies", "0", stdin=content)
    cap = run_well(node.home, "share", f"{size}").last["cap"]
    assert bool(parse_cap(cap).stored) == packed
    result = run_client(run_well(node.home, "invite").last["invite"], cap)
    assert result.stderr == b""
    assert result.stdout == content


def test_the_client_knows_nothing_of_capsa() -> None:
    tree = ast.parse(CLIENT.read_text("utf-8"))
    imported = {alias.name for node in ast.walk(tree) if isinstance(node, ast.Import) for alias in node.names}
    imported |= {node.module or "." for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
    assert {name.partition(".")[0] for name in imported} <= {
        *sys.stdlib_module_names,
        "blake3",
        "cryptography",
        "msgspec",
    }
