"""Two households with a browser and nothing else: no third computer, no router set up by hand, and one command."""

from __future__ import annotations

import re
import shutil
import zipfile
from contextlib import ExitStack

import pytest

from tests.api.household import fill
from tests.big.changing_folder import look
from tests.browser.conftest import DESKTOP, PHONE, check_accessible, press
from tests.browser.houses import browser_on, running
from tests.browser.landscapes import landscape
from tests.browser.recovery_form import CARD, WORDS
from tests.walks.routers import internet

pytestmark = pytest.mark.big
PATIENCE_MS = 180_000
PASSPHRASE = "correct horse"
PHOTOS = {f"IMG_{number:04}.jpg": number for number in range(1, 14)} | {'us <b>& "them".jpg': 0}


def test_they_back_up_share_an_album_and_outlive_a_computer(tmp_path, playwright):
    with internet(tmp_path) as world, ExitStack() as stack, ExitStack() as until_lost:
        anns_house, bens_house = world.house(["upnp"]), world.house(["pcp"])
        laptop, desktop = anns_house.computer("ann"), bens_house.computer("ben")
        pictures = fill(laptop.folder / "Pictures", "Holiday/torn.jpg", "größe.txt")
        for name, seed in PHOTOS.items():
            (pictures / "Holiday" / name).write_bytes(landscape(seed))
        fill(desktop.folder / "Documents", "tax/2026.txt", "letter.txt")
        before = look(pictures)
        ann, ben = Person(until_lost, playwright, laptop), Person(stack, playwright, desktop)

        ben.join(ann.begin())
        assert [[port for port, _ in house.forwarded()] for house in (anns_house, bens_house)] == [[4747], [4747]]
        ann.back_up("Pictures", passphrase=True)
        ben.back_up("Documents")
        words, _ = ann.read_words(), ben.read_words()  # until then, the banner does not call the files safe
        ann.sees("Your 16 files are safe at Ben's.", picture="backups")
        ben.sees("Your 2 files are safe at Ann's.")
        ann.publish()
        assert ben.download_album() == {f"Holiday/{one.name}": one.read_bytes() for one in pictures.glob("Holiday/*")}

        until_lost.close()
        shutil.rmtree(laptop.folder)
        ann = Person(stack, playwright, new := anns_house.computer("new"))
        ann.recover(words, ben.read_card())
        assert look(new.folder / "Pictures") == before
        ann.goes("Shared", "Holiday")
        ann.sees_photos()
        ann.sees("Your 16 files are safe at Ben's.")
        ben.sees("Your 17 files are safe at Ann's.")
        assert ann.errors == ben.errors == []


def test_somebody_who_began_with_a_disk_is_asked_about_the_router_and_invites_with_its_address(tmp_path, playwright):
    with internet(tmp_path) as world, ExitStack() as stack:
        house = world.house(["upnp"])
        ann = Person(stack, playwright, house.computer("ann"))
        ben = Person(stack, playwright, world.house(["pcp"]).computer("ben"))
        ann.begin_with_a_disk()
        assert not house.forwarded()
        invite = ann.invite("Yes, ask my router")
        assert ann.page.locator(".reach").count() == 0
        ben.join_with_defaults(invite)
        ben.sees("Ann is online.")
        assert ann.errors == ben.errors == []


def test_an_invite_with_a_local_address_warns_both_sides_and_the_friends_router_helps(tmp_path, playwright):
    with internet(tmp_path) as world, ExitStack() as stack:
        anns_house, bens_house = world.house(["upnp"]), world.house(["pcp"])
        ann = Person(stack, playwright, anns_house.computer("ann"))
        ben = Person(stack, playwright, bens_house.computer("ben"))
        ann.begin_with_a_disk()
        invite = ann.invite("No, or do not change my router")
        ann.sees("works only in your local network", picture="invite-warning")
        ben.join_with_defaults(invite)
        ben.sees("May capsa ask your router", picture="join-question")
        press(ben.page, "Ask my router, and join", "Contact card")
        card = ben.page.get_by_label("The contact card", exact=True).input_value()
        press(ben.page, "Close")
        press(ann.page, "Close")
        ann.goes("Network")
        press(ann.page, "Reconnect a member")
        ann.page.get_by_label("Their contact card").fill(card)
        press(ann.page, "Connect")
        ben.sees("Ann is online.")
        assert not anns_house.forwarded()
        assert ann.errors == ben.errors == []


class Person:
    """Types `capsa web`. What is seen is checked by axe, and left as screenshots in the test's folder."""

    def __init__(self, stack, playwright, machine):
        link = stack.enter_context(running(machine, "web", "--no-open"))["url"]
        self.page = stack.enter_context(browser_on(machine, playwright, viewport=DESKTOP))
        self.pictures, self.errors = machine.folder.with_name("screenshots"), []
        self.page.on("pageerror", lambda error: self.errors.append(error.stack))
        self.page.set_default_timeout(PATIENCE_MS)
        self.page.goto(link)

    def goes(self, *links):
        for name in links:
            self.page.get_by_role("link", name=name, exact=True).first.click()

    def sees(self, text, picture=""):
        page = self.page
        page.get_by_text(text).first.wait_for()
        assert " --" not in page.locator("body").inner_text()
        for name, size in (("phone", PHONE), ("desktop", DESKTOP)) if picture else ():
            page.set_viewport_size(size)
            check_accessible(page)
            assert page.evaluate("document.documentElement.scrollWidth") <= size["width"]
            for scheme in ("dark", "light"):
                page.emulate_media(color_scheme=scheme)
                page.screenshot(path=self.pictures / f"{picture}-{name}-{scheme}.png", full_page=name == "desktop")

    def sees_photos(self):
        self.page.locator(".tiles img:visible").nth(len(PHOTOS) - 1).wait_for()

    def answer(self, fields):
        for label, text in (fields | {"How much space do you give": "2"}).items():
            self.page.get_by_label(label).fill(text)
        self.page.get_by_label("ask my router").check()

    def begin(self):
        self.page.get_by_role("button", name="Start a new network").click()
        self.page.get_by_text("Protect it with a passphrase").click()
        self.answer({"Your name": "Ann", "Passphrase": PASSPHRASE})
        self.sees("Start a new network", picture="begin")
        press(self.page, "Set up capsa")
        self.page.locator(".far .good").wait_for()
        press(self.page, "Make an invite")
        self.sees("It lets one person join", picture="first-steps")
        return self.page.get_by_label("The invite", exact=True).input_value()

    def begin_with_a_disk(self):
        self.page.get_by_role("button", name="Just me, with a disk").click()
        self.page.get_by_label("Your name").fill("Ann")
        press(self.page, "Continue", "Invite a person")
        self.sees("Does the person live in another household?", picture="invite-question")

    def invite(self, answer):
        self.page.get_by_label(answer).check()
        press(self.page, "Make the invite")
        return self.page.get_by_label("Or copy only the invite").input_value()

    def join_with_defaults(self, invite):
        self.page.get_by_role("button", name="I was invited").click()
        self.page.get_by_label("The invite").fill(invite)
        self.page.get_by_label("Your name").fill("Ben")
        press(self.page, "Join")

    def join(self, invite):
        self.page.get_by_role("button", name="I was invited").click()
        self.answer({"The invite": invite, "Your name": "Ben"})
        self.sees("Connected to the network that Ann founded.")
        press(self.page, "Join")
        self.sees("Ann is online.")
        self.goes("Settings")
        self.page.locator(".settings .good").wait_for()
        self.sees("Up to 2.0 GB", picture="settings")

    def back_up(self, folder, *, passphrase=False):
        self.goes("Backups")
        self.sees("at least 30 days")
        press(self.page, f"Back up {folder}")
        if passphrase:
            self.page.get_by_label("Passphrase").fill(PASSPHRASE)
            self.sees("A backup needs your keys", picture="keys")
            press(self.page, "Allow it")
        self.sees("Last stored")

    def publish(self):
        self.goes("Files", "Pictures", "Holiday")
        self.sees_photos()
        press(self.page, "Actions for this folder", "Publish", "Publish", "Close this message")
        self.sees("All members see this", picture="photos")
        for name in ("IMG_0002.jpg", "IMG_0003.jpg"):
            self.page.get_by_role("row", name=name).hover()
            press(self.page, f"Select {name}")
        self.sees("2 items chosen", picture="selection")

    def download_album(self):
        self.goes("Shared")
        self.page.locator(".cover img:visible").wait_for()
        self.sees("by Ann", picture="shared")
        self.page.get_by_role("searchbox").fill("0007")
        self.goes("IMG_0007.jpg")
        self.page.locator(".stage img").evaluate("image => image.decode()")
        press(self.page, "Close")
        self.page.get_by_role("searchbox").fill("")
        self.goes("Holiday")
        self.sees_photos()
        self.sees("15 files", picture="album")
        press(self.page, "Save to my files", "Save here")
        self.sees("Saved 15 files")
        with self.page.expect_download() as coming:
            press(self.page, "Download")
        with zipfile.ZipFile(coming.value.path()) as archive:
            return {one.filename: archive.read(one) for one in archive.infolist() if not one.is_dir()}

    def read_words(self):
        self.goes("First steps")
        press(self.page, "Show and print")
        kit = self.page.frame_locator("iframe").locator("body:has(small)").inner_html()
        press(self.page, "I have the words on paper")
        self.goes("Backups")
        return " ".join(re.findall(r"</small> (\w+)", kit))

    def read_card(self):
        self.goes("Network")
        press(self.page, "Contact card")
        return self.page.get_by_label("The contact card", exact=True).input_value()

    def recover(self, words, card):
        self.page.get_by_role("button", name="I lost my computer").click()
        self.answer({WORDS: words, CARD: card, "A name for this computer": "new laptop"})
        press(self.page, "Find my files", "This one replaces it …: Ann", "Replace it", "Restore my folders")
        self.sees("It is back, and is backed up every hour.", picture="recovered")
