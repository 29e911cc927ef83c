"""A restore of a time whose catalog was thinned out changes nothing, and names times that work."""

from __future__ import annotations

import re
import time

import pytest

import capsa
from capsa.api.results import FailedFile
from capsa.api.runtime import SystemClock
from capsa.core import messages
from capsa.core.text.times import rfc3339
from capsa.errors import NotFoundError
from capsa.frontends.cli.exits import Exit
from capsa.node.control.bin import BinHandlers
from capsa.node.state.old_heads import OldHeads
from tests.frontends.cli.commands.backing import write
from tests.frontends.cli.commands.target_owner import DAY, ann
from tests.frontends.cli.inprocess import run

__all__ = ["ann"]
MIDNIGHT = int(time.time()) // DAY * DAY + DAY


def at(hour, minute):
    return MIDNIGHT + hour * 3600 + minute * 60


def times_in(hint):
    return re.findall(r"[-0-9]{10}T[:0-9]{8}Z", hint)


@pytest.fixture
def set_clock(monkeypatch):
    return lambda now: monkeypatch.setattr(SystemClock, "now", lambda self: float(now))


@pytest.fixture(params=["with records", "as release 0.6.0"])
def ledger(request, ann, set_clock, monkeypatch):
    """A file with versions of 09:05, 10:10 and 10:40. Days later, only the last catalog of each hour is kept."""
    if request.param != "with records":
        monkeypatch.setattr(OldHeads, "reply", lambda self, owner, time: messages.OldHeads(*self.before(owner, time)))
    for hour, minute, content in ((9, 5, b"early"), (10, 10, b"good"), (10, 40, b"spoilt")):
        set_clock(at(hour, minute))
        with capsa.Client(ann.home) as client:
            client.write("ledger", content, new_version=True)
    set_clock(at(72, 0))
    ann.backup("--to", ann.usb)
    return ann


@pytest.mark.safety
def test_restoring_a_time_that_was_thinned_out_changes_nothing_and_names_the_nearest_times_that_work(ledger):
    refused = ledger("bin", "restore", "--at", rfc3339(at(10, 30)), code=Exit.NOT_FOUND)
    earlier, later = times_in(refused.last["error"]["hint"])
    assert rfc3339(at(9, 59)) < earlier < rfc3339(at(10, 10)) < rfc3339(at(10, 40)) <= later < rfc3339(at(11, 0))
    with capsa.Client(ledger.home) as client:
        with pytest.raises(NotFoundError, match="thinned out"):
            list(client.restore_at(rfc3339(at(10, 30))))
        assert client.read("ledger") == b"spoilt"
        for when, content in ((earlier, b"early"), (later, b"spoilt"), (rfc3339(at(9, 30)), b"early")):
            assert not [one for one in client.restore_at(when) if isinstance(one, FailedFile)]
            assert client.read("ledger") == content


@pytest.mark.full
@pytest.mark.parametrize("ledger", ["with records"], indirect=True)
def test_a_time_before_the_first_thinned_head_of_its_hour_is_restored(ledger):
    ledger("bin", "restore", "--at", rfc3339(at(10, 5)), code=Exit.FEWER_COPIES)
    with capsa.Client(ledger.home) as client:
        assert client.read("ledger") == b"early"


@pytest.mark.full
def test_the_earliest_time_that_is_named_can_be_restored(ledger):
    refused = ledger("bin", "restore", "--at", rfc3339(at(8, 0)), code=Exit.NOT_FOUND)
    ledger("bin", "restore", "--at", *times_in(refused.last["error"]["hint"]), code=Exit.FEWER_COPIES)


@pytest.mark.full
def test_after_a_recovery_from_a_disk_a_time_whose_update_was_thinned_out_is_refused(ann, set_clock):
    for hour, minute in ((9, 5), (10, 10), (10, 40), (72, 0), (73, 0), (74, 0)):
        set_clock(at(hour, minute))
        write(ann.docs, {"note": f"{hour}:{minute}"})
        ann.backup("--to", ann.usb)
    ann.recover(ann.usb, "--replaces", "Ann")
    refused = ann("bin", "restore", "--at", rfc3339(at(10, 30)), code=Exit.NOT_FOUND)
    earlier, _ = times_in(refused.last["error"]["hint"])
    assert run(ann.home, "bin", "restore", "--at", earlier).code in (Exit.DONE, Exit.FEWER_COPIES)
    assert ann.restored("--at", earlier)["note"] == "9:5"


@pytest.mark.safety
def test_beside_a_node_that_does_not_report_thinning_no_time_is_restored(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    find = BinHandlers._find_old_heads

    async def find_as_release_0_6_0(*request):
        reply, payload = await find(*request)
        return messages.OldHeads(reply.heads, reply.first), payload

    monkeypatch.setattr(BinHandlers, "_find_old_heads", find_as_release_0_6_0)
    assert "restart" in ann("bin", "restore", "--at", "today", code=Exit.REFUSED).last["error"]["hint"]


def back_up_at(ann, set_clock, hour, note, **expected):
    set_clock(at(hour, 0))
    write(ann.docs, {"note": note})
    ann.backup(**expected)


def note_after_restoring(ann, when):
    assert run(ann.home, "bin", "restore", "--at", when).code in (Exit.DONE, Exit.FEWER_COPIES)
    with capsa.Client(ann.home) as client:
        return client.read("docs/note")


@pytest.mark.safety
@pytest.mark.parametrize("writer", ["current", pytest.param("as release 0.6.0", marks=pytest.mark.full)])
def test_a_time_at_which_the_only_disk_was_not_updated_is_refused_and_the_named_time_works(
    ann, set_clock, monkeypatch, writer
):
    if writer != "current":
        monkeypatch.setattr(OldHeads, "superseded_at", lambda self, head: None)
    set_clock(at(1, 0))
    ann.backup("--to", ann.usb)
    plug_in = ann.unplug(ann.usb)
    back_up_at(ann, set_clock, 25, "good", code=Exit.FEWER_COPIES)
    plug_in()
    back_up_at(ann, set_clock, 49, "spoilt")
    ann.recover(ann.usb, "--replaces", "Ann")
    refused = ann("bin", "restore", "--at", rfc3339(at(30, 0)), code=Exit.NOT_FOUND)
    earlier, later = times_in(refused.last["error"]["hint"])
    assert rfc3339(at(1, 0)) <= earlier < rfc3339(at(25, 0)) < rfc3339(at(49, 0)) <= later
    assert ann.restored()["note"] == "spoilt"
    assert note_after_restoring(ann, earlier) == b"first"


@pytest.mark.safety
def test_a_time_between_two_backups_to_a_connected_disk_is_restored_after_a_recovery(ann, set_clock):
    set_clock(at(1, 0))
    ann.backup("--to", ann.usb)
    back_up_at(ann, set_clock, 25, "good")
    back_up_at(ann, set_clock, 49, "spoilt")
    ann.recover(ann.usb, "--replaces", "Ann")
    assert note_after_restoring(ann, rfc3339(at(30, 0))) == b"good"
