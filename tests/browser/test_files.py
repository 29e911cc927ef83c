"""What a person does with files on the page, in real Chromium."""

from __future__ import annotations

import json
import struct
from collections.abc import Callable
from urllib.parse import parse_qs, urlsplit

import pytest
from playwright.sync_api import Page, Route, expect

import capsa
from tests.browser.conftest import PHONE, check_accessible
from tests.frontends.http.conftest import Site
from tests.photos import quarters, saved

pytestmark = pytest.mark.big
OpenPage = Callable[..., Page]


def test_a_file_is_found_shown_shared_and_removed_by_keyboard(site: Site, open_page: OpenPage) -> None:
    for text in (b"first words", b"dear landlord"):
        assert site.file("PUT", "papers/2024/Brief an Müller.txt", text).status == 201
    assert site.file("PUT", "papers/other.txt", b"x").status == 201
    page = open_page()
    page.get_by_role("link", name="papers").click()
    expect(page.get_by_role("link", name="other.txt")).to_be_visible()
    check_accessible(page)
    page.keyboard.press("/")
    page.keyboard.type("muller")
    expect(page.get_by_role("link", name="Brief an Müller.txt")).to_be_visible()
    check_accessible(page)
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    expect(page.get_by_text("dear landlord")).to_be_visible()
    check_accessible(page)
    page.get_by_role("button", name="Details", exact=True).click()
    details = page.get_by_role("dialog", name="Brief an Müller.txt").last
    expect(details.get_by_text("This computer", exact=True)).to_be_visible()
    check_accessible(page)
    details.get_by_role("button", name="Restore").click()
    expect(details.get_by_text("Version 2")).to_be_visible()
    assert site.file("GET", "papers/2024/Brief an Müller.txt").body == b"first words"
    details.get_by_role("button", name="Share").click()
    cap = page.get_by_label("The share token").input_value()
    check_accessible(page)
    page.keyboard.press("Escape")
    details.get_by_role("button", name="Rename").click()
    page.get_by_label("New name").fill("Müllers Brief.txt")
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_have_count(0)
    expect(page.get_by_role("link", name="Müllers Brief.txt")).to_be_visible()
    assert site.file("GET", "papers/2024/Brief an Müller.txt").status == 404
    assert len(site.call("GET", "/versions/papers/2024/M%C3%BCllers%20Brief.txt").json["versions"]) == 3
    page.get_by_role("link", name="Müllers Brief.txt").click()
    expect(page.get_by_role("dialog")).to_have_count(1)
    page.keyboard.press("Escape")
    expect(page.get_by_role("dialog")).to_have_count(0)
    expect(page.get_by_role("row", name="Müllers Brief.txt")).to_be_focused()
    page.keyboard.press("Delete")
    page.get_by_role("button", name="Undo").click()
    expect(page.get_by_role("link", name="Müllers Brief.txt")).to_be_visible()
    assert site.file("GET", "papers/2024/Müllers Brief.txt").body == b"first words"
    page.get_by_role("searchbox").fill(cap)
    expect(page.get_by_text("first words")).to_be_visible()
    assert cap not in page.url
    page.get_by_role("button", name="Close", exact=True).click()
    site.file("DELETE", "papers/other.txt")
    page.goto(f"{site.url}/#/removed/")
    check_accessible(page)
    page.get_by_role("button", name="Restore papers/other.txt").click()
    expect(page.get_by_text("papers/other.txt is back.")).to_be_visible()
    assert site.file("GET", "papers/other.txt").body == b"x"


def test_changes_of_others_appear_by_themselves(site: Site, open_page: OpenPage) -> None:
    page = open_page()
    expect(page.get_by_text("Nothing is stored yet").last).to_be_visible()
    for name in ("one.txt", "two.txt"):
        assert site.file("PUT", name, b"from a phone").status == 201
        expect(page.get_by_role("link", name=name)).to_be_visible()
    assert site.file("DELETE", "one.txt").status == 200
    expect(page.get_by_role("link", name="one.txt")).to_have_count(0)
    expect(page.get_by_role("link", name="two.txt")).to_be_visible()


def test_several_files_are_removed_at_once(site: Site, open_page: OpenPage) -> None:
    for path in ("a", "b", "c", "d"):
        assert site.file("PUT", path, b"x").status == 201
    assert site.file("PUT", "a", b"newer").status == 201
    page = open_page()
    page.get_by_role("link", name="a", exact=True).click(modifiers=["Control"])
    page.get_by_role("link", name="c", exact=True).click(modifiers=["Shift"])
    expect(page.get_by_text("3 items chosen")).to_be_visible()
    check_accessible(page)
    page.get_by_role("button", name="Remove", exact=True).click()
    expect(page.get_by_text("1 file", exact=True)).to_be_visible()
    assert [file["key"] for file in site.call("GET", "/files").json["files"]] == ["d"]
    page.get_by_role("button", name="Undo").click()
    expect(page.get_by_text("4 files", exact=True)).to_be_visible()
    assert site.file("GET", "a").body == b"newer"


@pytest.mark.parametrize("name", ["evil.html", "evil.svg", "evil.xml"])
def test_a_stored_program_does_not_run(site: Site, open_page: OpenPage, name: str) -> None:
    page = open_page()
    files = page.evaluate("import('/api.js').then((api) => api.fileUrl(''))")
    script = f"document.title = 'owned'; fetch('{files}owned', {{method: 'PUT', body: 'x'}})"
    evil = f'<svg xmlns="http://www.w3.org/2000/svg" onload="{script}"><script>{script}</script></svg>'
    assert site.file("PUT", name, evil.encode()).status == 201
    page.goto(f"{site.url}/#/files/{name}")
    page.reload()
    expect(page.get_by_role("dialog", name=name)).to_be_visible()
    expect(page.locator(".stage > :is(img, pre)")).to_be_visible()
    # Opened by its own address, the browser saves it; framed, it has no origin.
    with page.expect_download():
        page.evaluate("url => { location.href = url }", files + name)
    page.evaluate("src => { document.body.append(Object.assign(new Image(), {src})) }", files + name)
    assert page.title() == "Files · capsa"
    assert site.file("GET", "owned").status == 404


def test_a_folder_of_photos_is_shown_as_pictures(site: Site, open_page: OpenPage) -> None:
    page = open_page()
    photo = page.evaluate(
        """async () => {
            const canvas = new OffscreenCanvas(900, 600);
            canvas.getContext("2d").fillRect(0, 0, 450, 600);
            const data = await (await canvas.convertToBlob({type: "image/jpeg"})).arrayBuffer();
            return [...new Uint8Array(data)];
        }"""
    )
    for number in range(3):
        assert site.file("PUT", f"photos/{number}.jpg", bytes(photo)).status == 201
    page.goto(f"{site.url}/#/files/photos%2F")
    expect(page.locator(".tiles img:visible")).to_have_count(3)
    check_accessible(page)
    page.get_by_role("row", name="0.jpg").focus()
    page.keyboard.press("ArrowRight")
    expect(page.get_by_role("row", name="1.jpg")).to_be_focused()
    page.get_by_role("button", name="Show as pictures").click()
    expect(page.locator(".rows img:visible")).to_have_count(0)


def test_a_long_recording_seeks_without_being_fetched_whole(site: Site, open_page: OpenPage) -> None:
    rate, seconds = 48_000, 600
    size = rate * seconds * 2
    head = struct.pack(
        "<4sI4s4sIHHIIHH4sI", b"RIFF", size + 36, b"WAVE", b"fmt ", 16, 1, 1, rate, rate * 2, 2, 16, b"data", size
    )
    assert site.file("PUT", "talk.wav", head + bytes(size)).status == 201
    page = open_page("#/files/talk.wav")
    player = page.locator("audio")
    expect(player).to_be_visible()
    moment = player.evaluate(
        """player => new Promise(resolve => {
            player.onseeked = () => resolve(player.currentTime);
            player.currentTime = 590;
        })"""
    )
    assert moment >= 590
    assert player.evaluate("player => player.error") is None


@pytest.mark.parametrize("options", [{}, {"viewport": PHONE, "has_touch": True}], ids=["desktop", "phone"])
def test_a_hundred_thousand_files_are_few_elements(open_page: OpenPage, options: dict[str, object]) -> None:
    def answer(route: Route) -> None:
        query = parse_qs(urlsplit(route.request.url).query, keep_blank_values=True)
        start = int(query["after"][0] or 0)
        file = {"kind": "file", "size": 1, "media_type": "image/jpeg", "mtime": "2024-01-31T12:00:00Z", "copies": None}
        files = [{"key": f"many/{number}.jpg", **file} for number in range(start, start + 1000)]
        after = str(start + 1000) if start < 99_000 else None
        route.fulfill(body=json.dumps({"files": files, "folders": [], "next": after}))

    page = open_page(**options)
    page.route("**/api/v1/files?prefix=many*", answer)
    page.goto(page.url.partition("#")[0] + "#/files/many%2F")
    expect(page.get_by_text("100,000 files", exact=True)).to_be_visible(timeout=60_000)
    page.get_by_role("row", name="0.jpg").first.focus()
    page.keyboard.press("End")
    expect(page.get_by_role("row", name="99999.jpg")).to_be_focused()
    expect(page.get_by_role("row", name="99999.jpg")).to_be_in_viewport()
    assert page.get_by_role("row").count() < 60


def test_a_search_that_finds_nothing_says_only_that(site: Site, open_page: OpenPage) -> None:
    assert site.file("PUT", "photo.jpg", b"x").status == 201
    page = open_page()
    expect(page.get_by_role("link", name="photo.jpg")).to_be_visible()
    page.get_by_role("searchbox").fill("qwertz")
    expect(page.get_by_role("heading", name="Nothing found")).to_be_visible()
    expect(page.locator(".notice")).to_have_count(0)
    check_accessible(page)


def test_the_words_for_a_file_of_another_device_fit_their_column(site: Site, open_page: OpenPage) -> None:
    assert site.file("PUT", "soup.txt", b"with salt").status == 201
    cell = open_page("#/files/").locator(".space .copies").first
    fill = "cell => { cell.textContent = 'from another computer'; return cell.scrollWidth - cell.clientWidth; }"
    assert cell.evaluate(fill) == 0


def test_the_browser_decodes_photos_that_the_node_must_not(site, open_page):
    """The TIFF is a JPEG by its content: it stands for a format that some browsers can decode."""
    with capsa.Client(site.home) as client:
        cap = client.write("shared.txt", saved(quarters((2000, 1000)))).cap
        for name in ("a.jpg", "b.tif"):
            assert site.call("POST", "/copies", {"source": cap, "to": f"kept/{name}"}).status == 200
    page = open_page("#/files/kept%2F")
    expect(page.locator(".tiles img:visible")).to_have_js_property("naturalWidth", 2000)
    page.get_by_role("row", name="b.tif").press("Enter")
    expect(page.get_by_role("img", name="b.tif")).to_have_js_property("naturalWidth", 2000)
