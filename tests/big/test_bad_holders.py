"""A holder whose disk rots, and one that lies about what it keeps: both are found out, and nothing is lost by them."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.core.peers.reputation import FAILED_AUDITS_MAX
from tests.big.large_files import check_pieces, write_pieces
from tests.big.members import Members, members

pytestmark = pytest.mark.big
SIZE = 20 * 1024**2
COPIES = 2
PAGE = 4096
"""What a disk loses at once; a proof covers as much."""


def rot(root: Path) -> None:
    """Change a byte in every page of a home's segments, in place, as the node may have them open."""
    for segment in (root / "store" / "segments").iterdir():
        with segment.open("r+b") as file:
            data = bytearray(file.read().rstrip(b"\0"))
            for offset in range(PAGE // 2, len(data), PAGE):
                data[offset] ^= 1
            file.seek(0)
            file.write(data)


def put(network: Members, room: Path) -> None:
    write_pieces(room / "film", "film", SIZE)
    assert network.ask("ann", "put", str(room / "film"))["copies"] == {"durable": 3, "wanted": 3, "offline": 0}


def wait_audited(network: Members, name: str, times: int) -> None:
    """Wait until a node was told so many times that it lacks blocks."""
    log = network.nodes[name].log
    network.wait(name, "status", lambda told: log.read_text().count("misses") >= times)


def check_readable_without(network: Members, room: Path, *names: str) -> None:
    """Check that the others have it all."""
    cap = room / "film.cap"
    cap.write_text(network.ask("ann", "share", "film")["cap"])
    for name in names:
        network.stop(name)
    for reader in list(network.nodes):
        network.ask(reader, "get", "--cap-file", str(cap), "-o", str(room / "out"), "--force")
        check_pieces(room / "out", "film", SIZE)


@pytest.mark.parametrize("running", [True, False], ids=["running", "stopped"])
def test_a_holder_whose_disk_rots_gets_its_blocks_again(room: Path, running: bool) -> None:
    with members(room / "homes", "") as network:
        network.make(["ann", "ben", "cat"], "--copies", str(COPIES))
        put(network, room)
        if running:
            rot(network.root("ben"))
            network.restart("ann")  # she asks for proof when she meets others, and every hour
        else:
            network.stop("ben")
            rot(network.root("ben"))
            network.start("ben")
        told = network.wait("ben", "status", lambda told: told["missed"])
        assert told["health"] == "degraded"
        assert any("Check the disk" in reason for reason in told["reasons"])
        # A proof shows only a part of a block; damage elsewhere in it is found by reading.
        network.wait("ann", "verify --deep", lambda told: not told["missing"] and not told["corrupt"])
        check_readable_without(network, room, "ann", "cat")


def test_a_holder_that_lies_is_found_out_and_replaced(room: Path) -> None:
    with members(room / "homes", "") as network:
        network.make(["ann", "ben", "cat", "dan"], "--copies", str(COPIES))
        network.join("eve", host="ann", module="tests.big.lying")
        network.meet()
        put(network, room)
        assert network.stored("eve") == 0
        for audits in range(FAILED_AUDITS_MAX):
            network.wait("ann", "status", lambda told: not told["underreplicated"])  # eve took them again, she says
            network.restart("ann")
            wait_audited(network, "eve", audits + 1)
        told = network.wait("ann", "status", lambda told: told["distrusted"] and not told["underreplicated"])
        assert [node["name"] for node in told["distrusted"]] == ["eve"]
        assert network.ask("ann", "verify")["missing"] == 0
        assert network.stored("ben", "cat", "dan") >= COPIES * SIZE
        check_readable_without(network, room, "ann")
