"""The guide to recovery, typed as it stands: after a lost computer, from a disk, and after ransomware."""

from __future__ import annotations

import re
import shutil
import tempfile
from datetime import UTC, datetime, timedelta

import pytest

from tests.node.network import noise
from tests.releases.capsas import until
from tests.walks.households import YES, found_network, type_lines, wait_for_peers, with_values
from tests.walks.lan import lan
from tests.walks.machines import Machine
from tests.walks.pages import walk
from tests.walks.results import PHRASE, answers, same_tree, the_phrase
from tests.walks.walking import walking

pytestmark = pytest.mark.big
RECOVER, START, FETCH_ALL, *WITHOUT_KIT, REVOKE, PRINT_KIT, DRILL = walk("recover")
DECLINE_RESTORE = {r"No file is overwritten\. \[./.\] ": "n"}


@pytest.fixture
def street(tmp_path):
    with lan(tmp_path) as street:
        yield street


@pytest.fixture
def walker(street):
    """Ann's computer has 30 documents."""
    with walking({"ann": street.machine("ann", {})}) as walker:
        documents = walker.machines["ann"].folder / "Documents"
        documents.mkdir()
        for number in range(30):
            (documents / f"letter {number}.txt").write_text(f"Dear number {number},\n" * 2000)
        yield walker


def back_up_to_ben(walker, street):
    walker.machines["ben"] = street.machine("ben", {})
    found_network(walker, "ann", "ben")
    type_lines(walker, "ann", "capsa backup ~/Documents --daily 03:00")
    ann = walker.machines["ann"]
    ann.answers = {"24 recovery words[^\n]*: ": the_phrase(walker)}
    walker.walk([PRINT_KIT])
    [card] = re.findall(r"capsa-card:[^<]+", re.sub("</?b>", "", (ann.folder / "kit.html").read_text()))
    paper = walker.machines["paper"] = Machine(ann.folder.parent / "paper")
    (paper.folder / "kit.txt").write_text(f"{the_phrase(walker)}\n{card}\n")


def buy(walker, street, name, *, replaces):
    """Add a new computer of Ann's; `replaces` is what she types when she is asked for the number of the lost one."""
    asked = {"24 recovery words: ": the_phrase(walker), "Enter for none: ": replaces}
    machine = walker.machines[name] = street.machine(name, answers("ann") | YES | asked)
    (machine.folder / "passphrase").write_text(answers("ann")["New passphrase: "])
    (machine.folder / "passphrase").chmod(0o600)
    walker.set_up(name)
    return machine.folder


def start_unlocked(walker):
    """Start the node. A test has no keychain, so the node reads the passphrase from a file."""
    walker.walk([START])
    type_lines(walker, "new laptop", "capsa unlock --unattended --passphrase-file ~/passphrase", "capsa unlock")


def test_a_lost_computer_is_replaced_and_a_stolen_one_is_revoked(walker, street):
    back_up_to_ben(walker, street)
    walker.walk([DRILL])
    walker.lose("ann")
    laptop = buy(walker, street, "new laptop", replaces="1")
    walker.walk([RECOVER])
    walker.walk([START, FETCH_ALL])
    for restored in (laptop / "Documents", laptop / "restored" / "Documents"):
        assert same_tree(walker.machines["ann"].folder / "Documents", restored)
    assert "03:00" in type_lines(walker, "new laptop", "capsa backup --list")

    buy(walker, street, "desktop", replaces="")
    walker.walk(WITHOUT_KIT)
    for here, there in (("new laptop", "desktop"), ("desktop", "new laptop")):
        type_lines(walker, here, f"echo 'Exegi monumentum' > 'poem of the {here}'", f"capsa put 'poem of the {here}'")
        assert f"poem of the {here}" in type_lines(walker, there, "capsa ls")
    walker.lose("new laptop")
    walker.walk([REVOKE])
    assert re.search("laptop .* revoked", type_lines(walker, "ben", "capsa members --all"))


@pytest.fixture
def disk():
    """A folder on another file system than the test's files, so that it counts as a copy."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        yield folder


@pytest.mark.parametrize("replaces_at_once", [True, False])
def test_a_disk_and_the_words_are_enough(walker, street, disk, replaces_at_once):
    walker.set_up("ann")
    type_lines(walker, "ann", "capsa init --name Ann --copies 1 --no-passphrase", "capsa up")
    type_lines(walker, "ann", f"capsa backup ~/Documents --daily 03:00 --to {disk}")
    walker.lose("ann")
    laptop = buy(walker, street, "new laptop", replaces="1" if replaces_at_once else "")
    if replaces_at_once:
        walker.walk(with_values(walk("recover from a disk"), {"/media/usb": str(disk)}))
    else:
        type_lines(walker, "new laptop", f"capsa recover --from {disk}")
        assert same_tree(walker.machines["ann"].folder / "Documents", laptop / "Documents")
        walker.walk(walk("replace later"))
    assert "on this computer" in type_lines(walker, "new laptop", "capsa resume")
    assert same_tree(walker.machines["ann"].folder / "Documents", laptop / "Documents")


def test_the_files_return_after_ransomware_forgot_all_snapshots(walker, street, tmp_path):
    back_up_to_ben(walker, street)
    documents = walker.machines["ann"].folder / "Documents"
    intact = shutil.copytree(documents, tmp_path / "intact")
    before = datetime.now(UTC).replace(microsecond=0)
    # A time that is given to `--at` includes its whole second, so the attack must begin in a later one.
    until(lambda: datetime.now(UTC) >= before + timedelta(seconds=1), "the next second")
    [snapshot] = re.findall(r"^[0-9a-f]{8}", type_lines(walker, "ann", "capsa snapshots"), re.MULTILINE)
    for number, file in enumerate(documents.iterdir()):
        file.write_bytes(noise(9000 + number))
    type_lines(walker, "ann", "capsa backup ~/Documents", f"capsa forget {snapshot}", "capsa rm -r .")
    walker.lose("ann")

    laptop = buy(walker, street, "new laptop", replaces="1")
    machine = walker.machines["new laptop"]
    machine.answers = DECLINE_RESTORE | machine.answers
    walker.carry("kit.txt", "paper", "new laptop")
    assert "overwritten. [y/N]" in type_lines(walker, "new laptop", "capsa recover --kit kit.txt")
    start_unlocked(walker)
    walker.walk(with_values(walk("ransomware"), {"2026-12-14 18:00": before.isoformat()}))
    assert same_tree(intact, laptop / "Documents")
    assert "03:00" in type_lines(walker, "new laptop", "capsa backup --list")


def save_everything(walker, disk):
    """Step 1 of getting new keys, for Ann who has a backup on a disk, and a poem that exists only in capsa."""
    ann = walker.machines["ann"]
    ann.answers = answers("ann") | YES
    disk.mkdir()
    type_lines(walker, "ann", "echo 'Exegi monumentum' > poem", "capsa put poem", "rm poem")
    type_lines(walker, "ann", f"capsa backup ~/Documents --to {disk}")
    walker.walk(with_values(walk("save before new keys"), {"2026-12-14 18:00": datetime.now(UTC).isoformat()}))
    assert (ann.folder / "from-capsa" / "poem").read_text() == "Exegi monumentum\n"
    assert same_tree(ann.folder / "Documents", ann.folder / "old-snapshot" / "Documents")


def back_up_with_new_keys(walker, disk):
    """Steps 3 and 4; returns the new words."""
    ann = walker.machines["ann"]
    shown = (PHRASE.search(typed.shown) for on, line, typed in walker.typed if on == "ann" and "--name" in line.command)
    old, new = (" ".join(found[0].split()) for found in shown)
    assert new != old
    ann.answers |= {"24 recovery words[^\n]*: ": new}
    (ann.folder / "passphrase").write_text(answers("ann")["New passphrase: "])
    (ann.folder / "passphrase").chmod(0o600)
    wait_for_peers(walker, "ann", "ben")
    type_lines(walker, "ann", "capsa unlock --unattended --passphrase-file ~/passphrase")
    walker.walk(with_values(walk("back up with new keys"), {"/media/usb": str(disk)}))
    assert [path.name for path in disk.iterdir()] == ["new"]
    return new


def test_a_founder_without_a_follower_gets_new_keys_in_a_new_network(walker, street, tmp_path):
    ben = walker.machines["ben"] = street.machine("ben", answers("ben"))
    found_network(walker, "ann", "ben")
    type_lines(walker, "ben", "echo 'Carpe diem' > ode", "capsa put ode", "rm ode")
    save_everything(walker, disk := tmp_path / "usb")
    walker.walk(walk("a new network"))
    assert (ben.folder / "from-capsa" / "ode").read_text() == "Carpe diem\n"
    words = back_up_with_new_keys(walker, disk)

    walker.lose("ann")
    asked = {"24 recovery words: ": words, "Enter for none: ": ""}
    laptop = street.machine("laptop", DECLINE_RESTORE | answers("ann") | asked)
    walker.machines["laptop"] = laptop
    walker.set_up("laptop")
    type_lines(walker, "laptop", f"capsa recover --from {disk}/new", "capsa restore Documents -o ~")
    assert same_tree(walker.machines["ann"].folder / "Documents", laptop.folder / "Documents")


def test_a_founder_gets_new_keys_after_the_follower_has_taken_over(walker, street, tmp_path):
    walker.machines |= {name: street.machine(name, dict(YES)) for name in ("ben", "cleo")}
    found_network(walker, "ann", "ben", "cleo")
    walker.machines["ann"].answers = dict(YES)
    type_lines(walker, "ann", "capsa succession Ben")
    save_everything(walker, disk := tmp_path / "usb")
    walker.machines["ann"].answers = answers("ann") | {r"Is that you\? \[y/N\]": "n"}
    walker.walk([*walk("take over for new keys"), *walk("join with new keys")])
    back_up_with_new_keys(walker, disk)
