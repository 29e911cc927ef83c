"""What an owner publishes: whose word counts, and what several devices come to that do not know of each other."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from capsa.core.catalog.pages import PageRef
from capsa.core.encoding import encode
from capsa.core.gossip.values import check_value
from capsa.core.ids import BlockId, ClaimId, NetworkId, NodeId
from capsa.core.keys import Ed25519Key
from capsa.core.publications import (
    FOLDERS_MAX,
    Folder,
    Mark,
    Publication,
    Published,
    SignedPublication,
    check_folder_name,
    combine,
    newest,
    sign_publication,
)
from capsa.core.signatures import Signed, encode_signed
from capsa.errors import FormatError, IntegrityError, SignatureError, UsageError
from tests.core.cast import seed

VECTORS: dict[str, Any] = json.loads((Path(__file__).parents[1] / "vectors" / "publications.json").read_text())
NETWORK = NetworkId(seed("network"))
ANN = Ed25519Key(seed("ann"))
LAPTOP, DESKTOP = NodeId(seed("laptop")), NodeId(seed("desktop"))


def listing(name: str) -> PageRef:
    return PageRef(BlockId(seed(name)), seed(f"key {name}"), ClaimId(seed(name)[:16]))


class Device:
    """One of Ann's devices: what it knows, and what it does to that."""

    def __init__(self, node: NodeId, known: Iterable[SignedPublication] = ()) -> None:
        self.node = node
        self.known = newest(known)

    @property
    def published(self) -> Published:
        return combine(self.known)

    def _say(self, change: Callable[[Published], Iterable[Folder]]) -> SignedPublication:
        now = self.published
        said = sign_publication(ANN, NETWORK, now.next(self.node, 7, change(now)))
        self.known = newest([*self.known, said])
        return said

    def publish(self, name: str, content: str = "") -> SignedPublication:
        def add(now: Published) -> list[Folder]:
            number = now.next_number
            new = Folder(name, f"media/{name}", Mark(self.node, number), number, listing(content or name))
            return [*now.folders, new]

        return self._say(add)

    def renew(self, name: str, content: str) -> SignedPublication:
        return self._say(
            lambda now: [
                replace(one, renewed=now.next_number, listing=listing(content)) if one.name == name else one
                for one in now.folders
            ]
        )

    def unpublish(self, name: str) -> SignedPublication:
        return self._say(lambda now: [one for one in now.folders if one.name != name])

    def shows(self) -> dict[str, PageRef | None]:
        return {one.name: one.listing for one in self.published.folders}


def both(*devices: Device) -> dict[str, PageRef | None]:
    """What is seen once all is known everywhere, in whatever order it came."""
    values = [value for device in devices for value in device.known]
    outcomes = []
    for order in permutations(values):
        kept: list[SignedPublication] = []
        for value in order:
            kept = newest([*kept, value])
        outcomes.append(Device(LAPTOP, kept).shows())
    assert all(outcome == outcomes[0] for outcome in outcomes)
    return outcomes[0]


def test_vectors() -> None:
    """Frozen: what is signed, and what must not pass for it."""
    network = NetworkId(bytes.fromhex(VECTORS["network"]))
    value = SignedPublication.parse(bytes.fromhex(VECTORS["signed"]), network)
    said = value.publication
    [folder] = said.folders
    assert value.owner == Ed25519Key(bytes.fromhex(VECTORS["owner_seed"])).public
    assert encode(said).hex() == VECTORS["body"]
    assert [said.number, said.created, folder.name, folder.key] == VECTORS["says"]
    assert sign_publication(Ed25519Key(bytes.fromhex(VECTORS["owner_seed"])), network, said) == value
    for case in VECTORS["must_fail"]:
        with pytest.raises(IntegrityError):
            SignedPublication.parse(bytes.fromhex(case["signed"]), network)
            pytest.fail(case["name"])


def test_what_a_later_version_adds_at_the_end_is_passed_on() -> None:
    network = NetworkId(bytes.fromhex(VECTORS["network"]))
    grown = SignedPublication.parse(bytes.fromhex(VECTORS["grown"]), network)
    assert grown.signed.hex() == VECTORS["grown"]
    assert encode(grown.publication).hex() == VECTORS["body"]


def test_a_later_value_replaces_an_earlier_one_and_never_the_other_way_round() -> None:
    laptop = Device(LAPTOP)
    first, second = laptop.publish("films"), laptop.renew("films", "more films")
    assert newest([second, first]) == newest([first, second]) == [second]
    desktop = Device(DESKTOP, [second])
    third = desktop.publish("books")
    assert newest([third, first, second]) == [third]
    assert desktop.shows() == {"films": listing("more films"), "books": listing("books")}


def test_folders_that_two_devices_publish_at_once_are_both_there() -> None:
    laptop, desktop = Device(LAPTOP), Device(DESKTOP)
    laptop.publish("films")
    desktop.publish("books")
    assert both(laptop, desktop) == {"films": listing("films"), "books": listing("books")}


def test_what_one_device_unpublishes_stays_so_though_another_renews_it_at_the_same_time() -> None:
    laptop = Device(LAPTOP)
    desktop = Device(DESKTOP, [laptop.publish("films")])
    for content in ("more", "still more"):
        desktop.renew("films", content)
    laptop.unpublish("films")
    assert both(laptop, desktop) == {}
    again = Device(LAPTOP, [*laptop.known, *desktop.known])
    again.publish("films", "anew")
    assert both(again, desktop) == {"films": listing("anew")}


def test_the_later_of_two_renewals_counts() -> None:
    laptop = Device(LAPTOP)
    desktop = Device(DESKTOP, [laptop.publish("films")])
    desktop.renew("films", "more")
    desktop.renew("films", "still more")
    laptop.renew("films", "less")
    assert both(laptop, desktop) == {"films": listing("still more")}


def test_only_what_the_owner_signed_for_this_network_counts() -> None:
    value = Device(LAPTOP).publish("films")
    assert SignedPublication.parse(value.signed, NETWORK) == value
    with pytest.raises(SignatureError):
        SignedPublication.parse(value.signed, NetworkId(seed("another")))
    with pytest.raises(SignatureError):
        SignedPublication.parse(value.signed.replace(b"media/films", b"media/filmz"), NETWORK)
    assert repr(listing("films").key) not in repr(value)


def test_a_publication_cannot_be_passed_off_as_a_statement() -> None:
    """Members could else fill the room for its owner's statements with old ones."""
    value = Device(LAPTOP).publish("films")
    body, signature = encode(value.publication), value.signed[-64:]
    with pytest.raises(SignatureError):
        check_value(encode_signed(Signed("publication", NETWORK, ANN.public, body, signature)), NETWORK)


@pytest.mark.parametrize("name", ["", ".", "..", "a/b", "a\nb", "x" * 101])
def test_names_that_lead_elsewhere_are_refused(name: str) -> None:
    with pytest.raises(UsageError):
        check_folder_name(name)
    begun = Mark(LAPTOP, 1)
    folders = (Folder(name, "media", begun, 1, None),)
    with pytest.raises(FormatError):
        sign_publication(ANN, NETWORK, Publication(1, LAPTOP, 1, 0, (), folders))


def test_too_much_is_refused_before_it_is_signed() -> None:
    folders = [Folder(f"{number:03}", "media", Mark(LAPTOP, 1), 1, None) for number in range(FOLDERS_MAX + 1)]
    with pytest.raises(UsageError, match="64 folders"):
        sign_publication(ANN, NETWORK, Published().next(LAPTOP, 0, folders))
    long = [replace(folder, key="x" * 1000) for folder in folders[1:]]
    with pytest.raises(UsageError, match="too long"):
        sign_publication(ANN, NETWORK, Published().next(LAPTOP, 0, long))
