"""A computer of a release is lost, among members of that release, and one of today replaces it."""

from __future__ import annotations

import pytest

from tests.releases.capsas import PREVIOUS, TODAY, released
from tests.releases.networks import mixed_network


@pytest.mark.full
def test_released_members_pass_on_who_replaces_whom(tmp_path):
    old, docs = released(PREVIOUS), tmp_path / "docs"
    docs.mkdir()
    for name in "abc":
        (docs / name).write_text(name)
    with mixed_network(tmp_path, old, old) as network:
        network.ask("ann", "put", "-r", docs, "--snapshot")
        network.stop("ann")
        (tmp_path / "words").write_text(network.phrase)
        recover = ("recover", network.ask("ben", "card")["card"], "--phrase-file", tmp_path / "words")
        network.capsas |= {"new": TODAY, "third": TODAY, "older": old}
        lost = network.ask("new", *recover, "--name", "new", "--replaces", "Ann")["replaced"]

        network.ask("new", "wait")
        network.ask("new", "get", "-r", "docs", "-o", tmp_path / "back")
        (tmp_path / "back" / "docs" / "a").unlink()
        network.ask("new", "put", "-r", "--mirror", tmp_path / "back" / "docs")
        network.ask("new", "rm", "--from-snapshots", "docs/b")

        refused = TODAY.run(tmp_path / "third", *recover, "--replaces", lost)
        assert (refused.code, "replaced by new" in refused.stderr) == (7, True)
        network.ask("older", *recover)
        assert network.has("older", "docs/c") and not network.has("older", "docs/a")
        assert [one["files"] for one in old.run(tmp_path / "older", "snapshots").documents] == [2, 2]


@pytest.mark.full
def test_a_released_computer_of_the_owner_works_beside_a_recorded_list_of_targets(tmp_path):
    old, usb, note = released(PREVIOUS), tmp_path / "usb", tmp_path / "note"
    usb.mkdir()
    note.write_text("note")
    with mixed_network(tmp_path, old, old) as network:
        (tmp_path / "words").write_text(network.phrase)
        recover = ("recover", network.ask("ben", "card")["card"], "--phrase-file", tmp_path / "words")
        network.capsas |= {"new": TODAY, "third": TODAY}
        network.ask("new", *recover, "--name", "new")
        network.ask("new", "target", "add", usb)
        network.ask("new", "put", note)

        assert network.has("ann", "note")
        listed = [one["key"] for one in old.run(tmp_path / "ann", "ls").documents]
        assert listed == ["note"]
        assert old.run(tmp_path / "ann", "snapshots").code == 0
        [target] = network.ask("third", *recover, "--replaces", "new")["backups"]["targets"]
        assert (target["name"], target["state"]) == ("usb", "paused")
