"""A computer is lost in the middle of its nightly backup; a new one gets the last whole day back by the page alone.

Ben's node is release 0.2.0, and Cleo's 0.1.0.
"""

from __future__ import annotations

import re
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, expect

from capsa.api.backup.jobs.status import read_records, write_records
from capsa.core.backup.settings import DAY
from capsa.core.schedule import QUIET_S
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.big.changing_folder import look
from tests.browser.conftest import DESKTOP, check_accessible, log_in
from tests.browser.recovery_form import CARD, WORDS, choose, photo_of
from tests.frontends.http.conftest import Site
from tests.frontends.http.websites import website
from tests.node.network import noise
from tests.releases.capsas import PREVIOUS, TODAY_IN_PROCESSES, released

pytestmark = pytest.mark.big
PATIENCE_SECONDS: Final = 900
PATIENCE_MS: Final = 1000 * PATIENCE_SECONDS
FILE_SIZE: Final = 20_000
CHANGED_SIZE: Final = 100_000
COPIES: Final = 2
OVERHEAD: Final = 500_000
"""Bytes of a run that are not in proportion to anything: pages of the catalog, and its snapshot."""
SETTINGS: Final = '\n[[keep]]\nfolder = "~/Documents"\nat = "03:00"\nmirror = true\n'
PASSPHRASE: Final = "correct horse"


@pytest.mark.parametrize("files", [100, 10_000])
def test_a_new_computer_has_the_last_whole_day(tmp_path: Path, browser: Browser, files: int) -> None:
    old, new = Computer(tmp_path / "old"), Computer(tmp_path / "new")
    with ExitStack() as stack:
        page = stack.enter_context(browser.new_context(viewport=DESKTOP)).new_page()
        holders = begin(stack, old, files)
        kit = back_up_once(old, page, files)
        day = look(old.documents)
        lose_at_night(old, page)

        with website(new.home, HOME=str(new.folder)) as web:
            page.goto(web.link)
            come_back(page, kit, photo_of(browser, kit, "transform: scale(1.6) rotate(8deg)"))
            site = Site(new.home, f"http://{web.place}")
            bring_back(page, site, new, files)
            assert look(new.documents) == day
            until(lambda: new.last_run() > 0 and is_green(page))
            # The ten files that the last run had changed, and the list of files, which is now this computer's.
            assert sent(site) < COPIES * (10 * FILE_SIZE + 1000 * files + OVERHEAD)
            assert site.local("DELETE", "/settings/unattended").status == 200

        for number in range(5):
            new.write(number, noise(CHANGED_SIZE, f"changed {number}"))
        new.path(5).unlink()
        with new.night() as (_, site):
            assert site.call("GET", "/health").json["safety"] != "safe"  # the keys are locked, so no backup can run
            log_in(page, site)
            unlock(page)
            site.call("POST", "/unlock", {"passphrase": PASSPHRASE, "for": "30d"})  # beyond the night after this one
            until(lambda: site.file("GET", new.key(5)).status == 404 and is_green(page))
            assert [site.file("GET", new.key(n)).body for n in range(5)] == [new.path(n).read_bytes() for n in range(5)]
            assert 5 * CHANGED_SIZE <= sent(site) < COPIES * (5 * CHANGED_SIZE + 200 * files + OVERHEAD)
            for holder in holders:
                holder.kill()
            until(lambda: not is_green(page))


class Computer:
    """A computer of Ann's: her own folder, with her documents and capsa's home."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self.folder, self.home, self.documents = folder, folder / "capsa", folder / "Documents"

    def key(self, number: int) -> str:
        return f"Documents/{number % 37}/größe {number}.txt"

    def path(self, number: int) -> Path:
        return self.folder / self.key(number)

    def write(self, number: int, content: bytes) -> None:
        self.path(number).parent.mkdir(parents=True, exist_ok=True)
        self.path(number).write_bytes(content)

    def last_run(self) -> float:
        """Return when the last backup began that made a snapshot; 0 if none did."""
        return max((history.snapshot for history in read_records(self.home).folders.values()), default=0)

    @contextmanager
    def night(self, *options: str) -> Iterator[tuple[NodeProcess, Site]]:
        """Run the node, a day after its last backup."""
        changed = max(path.lstat().st_ctime for path in self.documents.rglob("*"))
        until(lambda: time.time() > changed + QUIET_S)  # else the backup takes the files as half written
        records = read_records(self.home)
        older = {
            stored_path: replace(one, kept=one.kept - DAY, snapshot=one.snapshot - DAY)
            for stored_path, one in records.folders.items()
        }
        write_records(self.home, replace(records, folders=older))
        words = ("--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0", *options)
        with NodeProcess.started(self.home, *words, environment={"HOME": str(self.folder)}) as node:
            yield node, Site(self.home, str(node.http))


def begin(stack: ExitStack, old: Computer, files: int) -> list[NodeProcess]:
    """Make Ann's documents and her network; return the nodes of the others."""
    for number in range(files):
        old.write(number, noise(FILE_SIZE + number % 999, f"file {number}"))
    (old.documents / "empty").mkdir()
    (old.documents / "latest").symlink_to(old.path(7).relative_to(old.documents))
    old.path(8).chmod(0o755)
    TODAY_IN_PROCESSES.ask(old.home, "init", "--name", "Ann", "--copies", str(COPIES), "--no-passphrase")
    holders = []
    with old.night() as (_, site):
        for name in ("Ben", "Cleo"):
            capsa, home = released(PREVIOUS), old.folder.with_name(name)
            capsa.ask(home, "join", "--name", name, stdin=TODAY_IN_PROCESSES.ask(old.home, "invite")["invite"])
            holders.append(stack.enter_context(capsa.up(home)))
        until(lambda: [node["state"] for node in site.call("GET", "/peers").json["nodes"]] == ["alive"] * 3)
    with (old.home / "capsa.toml").open("a") as settings:
        settings.write(SETTINGS)
    return holders


def back_up_once(old: Computer, page: Page, files: int) -> str:
    """Return the kit that Ann prints when her folder is safe."""
    with old.night() as (_, site):
        log_in(page, site)
        until(lambda: old.last_run() > 0 and is_green(page))
        assert read_records(old.home).folders["Documents"].files >= files
        return site.call("GET", "/kit").body.decode()


def lose_at_night(old: Computer, page: Page) -> None:
    """The next backup has sent changed files, and a part of a film, when the computer is gone."""
    for number in range(10):
        old.write(number, noise(FILE_SIZE, f"lost {number}"))
    old.path(10).unlink()
    (old.documents / "zoo.mp4").write_bytes(noise(60_000_000))
    with old.night("--limit-upload", "1MB") as (node, site):
        log_in(page, site)
        until(lambda: sent(site) > 4_000_000 and not is_green(page))
        assert old.last_run() < time.time() - DAY
        node.kill()
    shutil.rmtree(old.folder)


def come_back(page: Page, kit: str, photo: bytes) -> None:
    """Type the kit's words, give a photo of its code, and say which computer was lost."""
    page.get_by_role("button", name="I lost my computer").click()
    page.get_by_label(WORDS).fill(" ".join(re.findall(r"</small> (\w+)", kit)))
    choose(page, "kit.jpg", "image/jpeg", photo)
    expect(page.get_by_label(CARD)).to_have_value(re.compile("^CAPSA-CARD:"), timeout=PATIENCE_MS)
    page.get_by_label("A name for this computer").fill("new laptop")
    page.get_by_text("Protect it with a passphrase").click()
    page.get_by_label("Passphrase").fill(PASSPHRASE)
    page.get_by_role("button", name="Find my files").click()
    page.get_by_role("button", name="This one replaces it …: Ann").click(timeout=PATIENCE_MS)
    page.get_by_role("button", name="Replace it").click(timeout=PATIENCE_MS)
    expect(page.get_by_role("button", name="Restore my folders")).to_be_visible(timeout=PATIENCE_MS)


def bring_back(page: Page, site: Site, new: Computer, files: int) -> None:
    """Leave the steps and take the offer; reload the page while the folder comes."""
    page.get_by_role("link", name="Go to your files").click()
    page.get_by_role("link", name="Restore my folders …").click(timeout=PATIENCE_MS)
    expect(page.get_by_text(str(new.documents), exact=True)).to_be_visible(timeout=PATIENCE_MS)
    told = site.call("GET", "/health").json
    assert told["safety"] not in ("safe", "empty") and "Documents" in told["sentence"], told
    check_accessible(page)
    with page.expect_response("**/restorations", timeout=PATIENCE_MS):
        page.get_by_role("button", name="Restore my folders").click()
    page.reload()
    back = page.get_by_text("It is back, and is backed up every night at 03:00.")
    expect(page.get_by_role("progressbar", name="Documents").or_(back)).to_be_visible(timeout=PATIENCE_MS)
    expect(back).to_be_visible(timeout=PATIENCE_MS)
    expect(page.get_by_text(re.compile("Lost .*zoo.mp4"))).to_be_visible()
    page.get_by_role("button", name="Let capsa unlock them").click()
    unlock(page, "Allow it")
    page.get_by_role("link", name="Go to your files").click()
    expect(page.get_by_role("link", name="Restore my folders")).to_have_count(0)


def unlock(page: Page, button: str = "Unlock") -> None:
    page.get_by_label("Passphrase").fill(PASSPHRASE)
    page.get_by_role("button", name=button).click()
    expect(page.get_by_role("dialog")).to_be_hidden(timeout=PATIENCE_MS)


def is_green(page: Page) -> bool:
    return page.locator(".health").get_attribute("data-safety", timeout=PATIENCE_MS) == "safe"


def sent(site: Site) -> int:
    """Return the bytes of blocks that a node has sent since it started."""
    metrics = site.ask("GET", "/metrics", headers={"Authorization": f"Bearer {site.token}"}).body.decode()
    return sum(map(int, re.findall(r"^capsa_sent_bytes_total\S*.*} (\d+)$", metrics, re.MULTILINE)))


def until(holds: Callable[[], bool]) -> None:
    """Look twice a second until something holds."""
    give_up = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        assert time.monotonic() < give_up
        time.sleep(0.5)
