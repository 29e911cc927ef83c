"""The ways back for an owner without a home, in a real browser: the words, the card, the kit on paper."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
import segno
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, expect

import capsa
from capsa.api.home.folder import DataDirectory
from capsa.core.keystore.kit import Kit
from capsa.core.members.cards import format_card, make_card
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.frontends.kit_page import draw_kit
from tests.browser.conftest import PHONE, check_accessible, log_in
from tests.browser.recovery_form import CARD, WORDS, choose, photo_of
from tests.core.keystore.sample_kit import KIT, card
from tests.frontends.http.conftest import Site
from tests.frontends.http.websites import website

pytestmark = pytest.mark.big
START_MS: Final = 60_000


@pytest.fixture
def ann(tmp_path: Path) -> Iterator[Site]:
    """The founder, whose node runs."""
    capsa.create_home(tmp_path / "ann", name="Ann", copies=1)
    with NodeProcess.started(tmp_path / "ann", "--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0") as node:
        yield Site(tmp_path / "ann", str(node.http))


@pytest.fixture
def page(tmp_path: Path, browser: Browser) -> Iterator[Page]:
    """The first page of a computer without a home."""
    with website(tmp_path / "new") as site, browser.new_context() as context:
        page = context.new_page()
        page.goto(site.link)
        page.get_by_role("heading").wait_for()
        yield page


def bens_kit(ann: Site) -> Kit:
    """Let Ben join and store a note; then his computer is off."""
    home = ann.home.with_name("ben")
    capsa.join(ann.call("POST", "/invites", {}).json["invite"], home, name="Ben")
    with capsa.Client(home) as ben:
        ben.write("note.txt", b"hello")
        return ben.kit()


def test_slips_are_named_and_no_secret_stays_in_the_browser(ann: Site, page: Page) -> None:
    kit, urls = bens_kit(ann), []
    page.on("request", lambda request: urls.append(request.url))
    page.set_viewport_size(PHONE)
    page.get_by_role("button", name="Another computer of mine").click()
    lines = [f"{number} {groups} {check}" for number, groups, check in kit.lines]
    page.get_by_label(WORDS).fill(" ".join([*kit.words[:6], "runaway", *kit.words[7:]]))
    page.get_by_label(CARD).fill("\n".join([*lines[:3], lines[3].replace(" ", " x", 1), *lines[4:]]))
    expect(page.get_by_text("Word 7, “runaway”, is not a recovery word.")).to_be_visible()
    expect(page.get_by_text("Line 4 of the contact card")).to_be_visible()
    check_accessible(page)
    page.get_by_role("button", name="Find my files").click()
    expect(page.get_by_role("alert")).to_contain_text("Line 4")
    expect(page.get_by_label(WORDS)).to_have_value(re.compile("runaway"))

    page.get_by_label(WORDS).fill("\n".join(f"{place}. {word.title()}" for place, word in enumerate(kit.words, 1)))
    page.get_by_label(CARD).fill("\n".join(lines))
    expect(page.get_by_text("Connected to the network that Ann founded.")).to_be_visible()
    page.get_by_label("A name for this computer").fill("desk")
    page.get_by_text("Protect it with a passphrase").click()
    page.get_by_label("Passphrase").fill("correct horse")
    for label in (WORDS, CARD, "Passphrase"):
        expect(page.get_by_label(label)).to_have_attribute("autocomplete", "off")
    expect(page.get_by_label(WORDS)).to_have_attribute("spellcheck", "false")
    assert page.evaluate("({...localStorage, ...sessionStorage})").keys() == {"first-steps", "session-key"}
    assert set(page.evaluate("JSON.parse(localStorage['first-steps'])")) == {"name", "computer"}
    with page.expect_request("**/first-steps/recovery"):
        page.get_by_role("button", name="Find my files").click()
    page.reload()  # the answer, which logs the browser in, is lost
    expect(page.get_by_text("You have tested your recovery words.")).to_be_visible(timeout=START_MS)
    page.get_by_role("link", name="Go to your files").click()
    expect(page.get_by_text("note.txt")).to_be_visible()
    assert not [url for url in urls if "horse" in url or {*kit.words[:3]} <= {*re.findall("[a-z]+", url.lower())}]


def test_a_member_who_joins_again_is_asked_and_led_back(tmp_path: Path, ann: Site, page: Page) -> None:
    kit, invite = bens_kit(ann), ann.call("POST", "/invites", {}).json["invite"]
    page.get_by_role("button", name="I was invited").click()
    page.get_by_label("The invite").fill(invite)
    page.get_by_label("Your name").fill("ben")
    page.get_by_role("button", name="Join").click()
    expect(page.get_by_text("A member is called ben already. Is that you?")).to_be_visible()
    check_accessible(page)
    assert not DataDirectory.exists(tmp_path / "new")
    page.get_by_role("button", name="Another computer of mine").click()
    expect(page.get_by_label(CARD)).to_have_value(invite)
    page.get_by_label(WORDS).fill(" ".join(kit.words))
    page.get_by_role("button", name="Find my files").click()
    expect(page.get_by_text("You have tested your recovery words.")).to_be_visible(timeout=START_MS)
    assert capsa.join(invite, tmp_path / "cleo", name="Cleo").admitted


def test_another_person_of_the_same_name_joins(ann: Site, page: Page) -> None:
    page.get_by_role("button", name="I was invited").click()
    page.get_by_label("The invite").fill(ann.call("POST", "/invites", {}).json["invite"])
    page.get_by_label("Your name").fill("Ann")
    page.get_by_role("button", name="Join").click()
    page.get_by_role("button", name="No, that is somebody else").click()
    expect(page.get_by_role("heading", name="Welcome, Ann")).to_be_visible(timeout=START_MS)


def test_a_file_in_another_encoding_is_refused_by_name(page: Page) -> None:
    page.get_by_role("button", name="I was invited").click()
    choose(page, "invite.txt", "text/plain", "an invite".encode("utf-16-le"))
    expect(page.get_by_text("invite.txt is not UTF-8 text.")).to_be_visible()


def test_a_kit_that_is_given_as_an_invite_leads_back_and_is_not_kept(page: Page) -> None:
    kit = Kit(KIT.owner, "Ann", "Ann", KIT.made, KIT.words, card(0))
    page.get_by_role("button", name="I was invited").click()
    choose(page, "kit.html", "text/html", draw_kit(kit).encode("utf-16"))
    expect(page.get_by_text("This is a contact card, not an invite.")).to_be_visible()
    assert "capsa" not in page.evaluate("localStorage['first-steps']")
    page.get_by_role("button", name="I lost my computer").click()
    expect(page.get_by_label(WORDS)).to_have_value(" ".join(kit.words))
    expect(page.get_by_text("No member answers at the addresses on this card.")).to_be_visible()


def test_a_partner_shows_the_card_and_it_is_read_from_the_screen(ann: Site, page: Page, browser: Browser) -> None:
    with browser.new_context() as context:
        partner = log_in(context.new_page(), ann, "#/network/")
        partner.get_by_role("button", name="Contact card").click()
        expect(partner.get_by_role("img", name="The contact card as a code to scan")).to_be_visible()
        check_accessible(partner)
        text, screen = partner.get_by_role("textbox").input_value(), partner.screenshot()
    page.get_by_role("button", name="I lost my computer").click()
    choose(page, "screen.png", "image/png", screen)
    expect(page.get_by_label(CARD)).to_have_value(text.upper(), timeout=START_MS)
    expect(page.get_by_text("Connected to the network that Ann founded.")).to_be_visible()
    choose(page, "no code.png", "image/png", page.screenshot())
    expect(page.get_by_text("No code of capsa can be read in this picture.")).to_be_visible(timeout=START_MS)


def long_kit() -> Kit:
    """A kit whose card is as long as they are printed; no transport dials its addresses."""
    members = tuple(replace(member, addresses=("nowhere://far.example:4747",)) for member in card(16).members)
    whole = make_card(KIT.card.founding_statement, KIT.card.secret, members)
    return Kit(KIT.owner, "Annabella " * 6, "Annabella " * 6, KIT.made, ("mushroom",) * 24, whole)


@pytest.mark.parametrize("paper", ["A4", "Letter"])
def test_the_longest_kit_is_one_sheet(browser: Browser, paper: str) -> None:
    with browser.new_context() as context:
        sheet = context.new_page()
        sheet.set_content(draw_kit(long_kit()))
        assert len(re.findall(rb"/Type\s*/Page\b", sheet.pdf(format=paper))) == 1


@pytest.mark.parametrize("width", [720, 1200])
def test_the_screen_shows_the_lines_of_a_kit_whole(browser: Browser, width: int) -> None:
    with browser.new_context(viewport={"width": width, "height": 900}) as context:
        sheet = context.new_page()
        sheet.set_content(draw_kit(long_kit()))
        assert sheet.locator("pre").evaluate("(lines) => lines.scrollWidth - lines.clientWidth") == 0


PHOTOS: Final = {
    "the whole sheet": "",
    "askew": "transform: scale(1.6) rotate(31deg)",
    "turned, from the side": "transform: perspective(900px) scale(1.7) rotateY(22deg) rotateX(-14deg) rotate(186deg)",
    "blurred and pale": "transform: scale(1.8) rotate(-4deg); filter: blur(.7px) contrast(.4)",
    "half in the shade": "transform: scale(1.5); mask: linear-gradient(60deg, #0005 20%, #000 50%)",
    "in a mirror": "transform: scale(-1.5, 1.5) rotate(80deg)",
}


def test_the_code_is_read_from_photos_as_people_take_them(page: Page, browser: Browser) -> None:
    kit = long_kit()
    page.get_by_role("button", name="I lost my computer").click()
    stain = "<style>.card div { position: relative } .card div::after { content: ''; position: absolute;"
    stain += "left: 35mm; top: 36mm; width: 5mm; height: 4mm; background: #420 }</style>"
    for name, style, more in (*((*photo, "") for photo in PHOTOS.items()), ("stained", PHOTOS["askew"], stain)):
        page.get_by_label(CARD).fill("")
        choose(page, "photo.jpg", "image/jpeg", photo_of(browser, draw_kit(kit), style, more))
        expect(page.get_by_label(CARD), name).to_have_value(format_card(kit.printed).upper(), timeout=START_MS)


def test_codes_of_all_sizes_are_read(page: Page) -> None:
    for version in range(7, 41):
        text = format_card(card(16)).upper()[: 2 * version**2 + 99].ljust(2 * version**2 + 99, "7")
        code = segno.make_qr(text, error="l", version=version, mask=version % 8, boost_error=False)
        grid = [[dot > 0 for dot in row] for row in code.matrix]
        grid[20][20] = not grid[20][20]
        assert page.evaluate("async (grid) => (await import('/qr_decoding.js')).readGrid(grid)", grid) == text


def test_the_camera_reads_the_code_and_is_switched_off(page: Page, browser: Browser) -> None:
    kit = long_kit()
    page.evaluate(
        """async (photo) => {
            const bytes = Uint8Array.from(atob(photo), (one) => one.charCodeAt(0));
            const picture = await createImageBitmap(new Blob([bytes]));
            const canvas = Object.assign(document.createElement("canvas"), { width: 1280, height: 720 });
            setInterval(() => canvas.getContext("2d").drawImage(picture, 0, 594, 1800, 1012, 0, 0, 1280, 720), 100);
            navigator.mediaDevices.getUserMedia = async () => (window.camera = canvas.captureStream());
        }""",
        base64.b64encode(photo_of(browser, draw_kit(kit), "transform: scale(1.6) rotate(6deg)")).decode(),
    )
    page.get_by_role("button", name="I lost my computer").click()
    page.get_by_role("button", name="Scan a code").click()
    expect(page.get_by_label(CARD)).to_have_value(format_card(kit.printed).upper(), timeout=START_MS)
    assert not page.evaluate("window.camera.active")
