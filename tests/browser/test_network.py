"""The view of the network, in front of four nodes: it follows them, and says what would be lost without them."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

import pytest
from playwright.sync_api import Page, expect

from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.browser.conftest import check_accessible
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.big

_OTHERS: Final = {"Ben": "Lake house", "Cleo": "Lake house", "Dora": ""}
_PLAN: Final = """async () => {
  const { housesOf, layOut } = await import("/network_layout.js");
  const nodeOf = (_, i) => ({ node: `${i}`, owner: `${i}`, name: `N${i}`, zone: i % 3 ? "" : `z${i % 7}` });
  const before = (one, other) => one.x + one.width <= other.x || one.y + one.height <= other.y;
  const apart = (one, other) => before(one, other) || before(other, one);
  const wrong = [];
  for (const width of [320, 900]) for (let number = 1; number <= 100; number++) {
    const { boxes, height } = layOut(housesOf(Array.from({ length: number }, nodeOf), "0"), width);
    const inside = ({ x, y, ...box }) => x >= 0 && y >= 0 && x + box.width <= width && y + box.height <= height;
    const alone = boxes.every((one, i) => boxes.slice(i + 1).every((other) => apart(one, other)));
    const places = boxes.flatMap((box) => box.places);
    if (places.length !== number || !alone || !boxes.every(inside)) wrong.push([width, number]);
  }
  return wrong;
}"""
"""Lays out networks of 1 to 100 computers, and returns those whose houses overlap, or stand outside the picture."""


_TURN: Final = """(hidden) => {
  const { close } = EventSource.prototype;
  let closed = 0;
  EventSource.prototype.close = function () { closed++; close.call(this); };
  Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
  document.dispatchEvent(new Event("visibilitychange"));
  EventSource.prototype.close = close;
  return closed;
}"""
"""Has the page believe that its tab is hidden, or seen; returns how many streams it closed then."""


class Network:
    """Ann's site, and the nodes of all."""

    def __init__(self, site: Site, nodes: dict[str, NodeProcess]) -> None:
        self.site = site
        self.nodes = nodes


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    """Ann, and three others in two houses, each with a node in a process of its own."""
    with ExitStack() as stack:

        def start(home: Path, zone: str) -> NodeProcess:
            options = ("--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0", "--capacity", "1GB")
            return stack.enter_context(NodeProcess.started(home, *options, *(["--zone", zone] if zone else [])))

        ann = tmp_path / "ann"
        run_well(ann, "init", "--no-passphrase", "--name", "Ann", "--copies", "3")
        nodes = {"Ann": start(ann, "Home")}
        for name, zone in _OTHERS.items():
            invite = run_well(ann, "invite").last["invite"]
            run_well(tmp_path / name, "join", "--no-passphrase", "--name", name, stdin=invite.encode())
            nodes[name] = start(tmp_path / name, zone)
        yield Network(Site(ann, str(nodes["Ann"].http)), nodes)


@pytest.fixture
def site(network: Network) -> Site:
    """Ann's, for `open_page`."""
    return network.site


def _line(page: Page, name: str) -> Any:
    return page.locator(".homes").get_by_role("listitem").filter(has_text=name)


def test_the_page_follows_the_network(network: Network, open_page: Any) -> None:
    site = network.site
    page = open_page("#/network/")
    for name in _OTHERS:
        expect(_line(page, name)).to_contain_text("online", timeout=60_000)
    expect(page.locator(".village .house")).to_have_count(3)
    assert page.evaluate(_PLAN) == []

    assert site.file("PUT", "photo.jpg", os.urandom(2_000_000)).json["copies"]["durable"] == 4
    standing = page.locator(".health")
    expect(standing).to_have_text("Your file is safe at Ben's, Cleo's and Dora's.", timeout=60_000)
    expect(standing).to_have_attribute("data-safety", "safe")

    page.locator(".village .house", has_text="Lake house").locator(".roof").click()
    expect(page.get_by_text("Without Lake house (Ben and Cleo), you would lose no file.")).to_be_visible()
    page.get_by_role("button", name="Dora's household: What if it is lost?").press("Enter")
    expect(page.get_by_text("Without Dora, you would lose no file.")).to_be_visible()
    check_accessible(page)

    network.nodes["Ben"].kill()
    expect(_line(page, "Ben")).to_contain_text("offline since", timeout=60_000)
    expect(page.locator(".village .node.off")).to_have_count(1)
    expect(page.locator(".village .node.off")).to_contain_text(re.compile("Ben.*offline since"))
    held = {one["name"]: one["blocks"] for one in site.call("GET", "/holders/photo.jpg").json["holders"]}
    assert held.pop("Ben") is None
    assert set(held) == {"Ann", "Cleo", "Dora"}
    assert all(held.values())

    network.nodes["Ann"].stop()
    expect(standing).to_have_attribute("data-safety", "risk", timeout=60_000)
    with NodeProcess.started(site.home, "--http", site.place):  # the page finds it again by itself
        expect(standing).to_have_attribute("data-safety", "safe", timeout=60_000)
        expect(_line(page, "Cleo")).to_contain_text("online", timeout=60_000)
        assert page.evaluate(_TURN, True) == 2  # what is not seen costs nothing
        network.nodes["Cleo"].kill()
        page.evaluate(_TURN, False)
        expect(_line(page, "Cleo")).to_contain_text("offline since", timeout=60_000)


def test_an_invite_of_the_page_lets_a_person_in(network: Network, open_page: Any, tmp_path: Path) -> None:
    page = open_page("#/network/")
    page.get_by_role("button", name="Invite a person").click()
    page.get_by_label("No, or do not change my router").check()
    page.get_by_role("button", name="Make the invite").click()
    expect(page.get_by_text("This invite's address works only on this computer")).to_be_visible()
    dialog = page.get_by_role("dialog", name="Invite a person")
    expect(dialog.get_by_role("img", name="The invite as a code to scan")).to_be_visible()
    check_accessible(page)
    invite = dialog.get_by_label("Or copy only the invite").input_value()
    run_well(tmp_path / "emil", "join", "--no-passphrase", "--name", "Emil", stdin=invite.encode())
    with NodeProcess.started(tmp_path / "emil", "--listen", "tcp://127.0.0.1:0", "--http", "off"):
        dialog.get_by_role("button", name="Close").click()
        expect(_line(page, "Emil")).to_contain_text("online", timeout=60_000)
