"""The health status says who has left recently, and how to get the last copies that they may still keep."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from capsa.core.control.status import StatusReply
from capsa.core.copies.grades import CountFingerprint, FileCount, Grade, GradeSummary
from capsa.core.health.departures import DepartedMember, find_departed
from capsa.core.health.files import FileFacts
from capsa.core.health.status import HealthFacts, judge
from capsa.core.members.statements import certify
from tests.core import cast as members

NOW = datetime(2026, 12, 15, 14, 0, tzinfo=UTC)
DAY = 86400
MARKS = CountFingerprint(b"heads", b"faults", b"knowledge")
KEEPS = "Sam left the network on 5 December, and may keep copies of your files for about 30 days from then. "
LOST = "Your 3 files could not be found on any computer. Snapshot 4e7ee6c9 is damaged."


def sam(days_ago, bin_days=30):
    return DepartedMember("Sam", int(NOW.timestamp()) - days_ago * DAY, bin_days)


def status_of(grade, *departed, is_counted=True):
    """Judge three files of one grade, in a network without other computers."""
    damaged = ("4e7ee6c9",) if grade is Grade.LOST else ()
    count = FileCount(tuple(3 * (one is grade) for one in Grade), marks=MARKS, damaged=damaged)
    summary = GradeSummary(grade, wanted=1, entries=3, marks=MARKS, count=count)
    reply = StatusReply(True, 1, 1, 0, 0, 0, 0, "yes", (), 0, True)
    files = FileFacts(reply, summary if is_counted else replace(summary, count=None), b"Tom", departed=departed)
    return judge(HealthFacts(files), NOW)


def test_member_who_may_keep_missing_files_is_named_first_and_no_snapshot_is_to_be_forgotten():
    status = status_of(Grade.LOST, sam(10))
    assert (status.safety, status.sentence) == ("lost", KEEPS + LOST)
    assert status.advice.startswith("To get the missing files, ask Sam to stop capsa")
    assert "'capsa recover --kit KIT --from DIR'" in status.advice
    assert "forget" not in status.advice


def test_member_who_may_keep_missing_data_is_named_before_the_files_are_counted():
    status = status_of(Grade.LOST, sam(10), is_counted=False)
    assert status.sentence.startswith(KEEPS)
    assert status.advice.startswith("To get the missing files")


@pytest.mark.parametrize(
    ("member", "may_keep"),
    [(sam(29), True), (sam(30), False), (sam(8, bin_days=7), False), (sam(80, bin_days=90), True), (sam(-400), False)],
)
def test_rescue_is_advised_for_the_period_of_that_members_bin(member, may_keep):
    advice = status_of(Grade.LOST, member).advice
    assert ("--from DIR" in advice, "capsa forget" in advice) == (may_keep, not may_keep)


def test_departure_that_cost_no_file_is_mentioned_for_a_month_and_changes_nothing_else():
    usual, recent = status_of(Grade.ALONE), status_of(Grade.ALONE, sam(10))
    mention = " Sam left the network on 5 December, and keeps no copies for you any more."
    assert (recent.sentence, recent.safety, recent.advice) == (usual.sentence + mention, usual.safety, usual.advice)
    assert status_of(Grade.ALONE, sam(30)) == usual


def test_member_has_left_only_with_the_last_computer_and_only_for_those_who_were_members_then():
    cast = members.Cast()
    cast.bring("founder", "sam")
    laptop = cast.device("laptop")
    cast.statements.append(certify(cast.key("sam"), laptop, cast.network, created=members.NOW, name="laptop"))
    cast.revoke("sam", laptop.node, created=members.NOW + DAY)
    assert find_departed(cast.roster(), cast.owner("founder")) == ()

    cast.revoke("sam", cast.node("sam"), created=members.NOW + 2 * DAY)
    cast.now += 3 * DAY
    cast.bring("founder", "newcomer")

    assert find_departed(cast.roster(), cast.owner("founder")) == (DepartedMember("sam", members.NOW + 2 * DAY),)
    assert find_departed(cast.roster(), cast.owner("sam")) == ()
    assert find_departed(cast.roster(), cast.owner("newcomer")) == ()
