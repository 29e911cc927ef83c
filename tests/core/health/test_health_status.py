"""The health status is never green while anything is missing or unknown, is calm at night, and says what to do."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from itertools import product

import pytest
from msgspec.structs import replace

from capsa.core.control.status import PeerLine, SlowedOwner, StatusReply
from capsa.core.copies.grades import CountFingerprint, FileCount, Grade, GradeSummary
from capsa.core.health.alarms import Problem
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.diagnosis.network import RESCUE, SHUT_OUT
from capsa.core.health.files import FileFacts, Safety
from capsa.core.health.sentences import tell_end
from capsa.core.health.status import HealthFacts, judge
from capsa.core.members.named_nodes import NamedNode
from capsa.core.text.times import tell_since

NOW = datetime(2026, 12, 15, 14, 0, tzinfo=UTC)  # a Tuesday
HOUR, DAY = 3600, 86400
ANN = b"Ann"
MARKS = CountFingerprint(b"heads", b"faults", b"knowledge")
FIRST_PLACE = "Add a disk with 'capsa target add DISK', or a friend with 'capsa invite'."
INVITE = "Invite a person who will keep copies for you."
UNLOCK = "Run 'capsa unlock', then 'capsa doctor' to count the files."


def named(*names):
    return tuple(NamedNode(name.encode(), ANN if name == "laptop" else name.encode(), name) for name in names)


def off(name, seconds, until=0):
    [node] = named(name)
    return PeerLine(node.node, node.owner, "attic", "", "gone", (), 0, 0, seconds, int(until))


def count(rest=Grade.SAFE, marks=MARKS, **files):
    return FileCount(tuple(files.get(grade.name.lower(), 0) for grade in Grade), rest, marks, int(NOW.timestamp()) - 60)


def facts(counted, *silent, holders="Cleo Ben", alive=2, locked=False, status=None, findings=(), **summary):
    reply = StatusReply(True, 1, 1, alive, 0, len(silent), 0, "yes", (), 0, True, holders=named(*holders.split()))
    summary = {"worst": counted.worst if counted else Grade.SAFE, "entries": 1, "wanted": 1, **summary}
    known = GradeSummary(marks=MARKS, count=counted, **summary)
    return HealthFacts(FileFacts(replace(reply, **status or {}), known, ANN, silent, locked), findings)


NIGHT = off("Ben", 4 * HOUR + 58 * 60)
OLD = replace(MARKS, heads=b"older")
# fmt: off
CASES = [
    (facts(count(safe=4000)), "safe", "Your 4,000 files are safe at Ben's and Cleo's.", ""),
    (facts(count(safe=1), holders="Ben"), "safe", "Your file is safe at Ben's.", ""),
    *((facts(counted, locked=True), "safe", "All stored data is safe at Ben's and Cleo's. "
       "Whether it includes any files has not been checked yet.", "")
      for counted in (None, count(marks=OLD))),
    (facts(None, locked=True, entries=1000), "safe", "Your files are safe at Ben's and Cleo's.", ""),
    (facts(count(safe=9, marks=OLD), locked=True), "safe", "Your files are safe at Ben's and Cleo's.", ""),
    (facts(count(safe=2), holders="Ben Cleo Dora Emil Fay laptop"), "safe",
     "Your 2 files are safe at Ben's, Cleo's and 3 others' and on another computer of yours.", ""),
    (facts(count(), holders=""), "empty", "Nothing is stored yet.", ""),
    (facts(None, holders="", entries=0, locked=True), "empty", "Nothing is stored yet.", ""),
    (facts(None, NIGHT, holders="", alive=0, entries=0), "empty", "Nothing is stored yet.", ""),
    (facts(count(), holders="", alive=0), "empty", "Nothing is stored yet.", FIRST_PLACE),
    # computers that are off
    (facts(count(safe=32), NIGHT, alive=1), "safe",
     "Your 32 files are safe at Ben's and Cleo's. Ben's computer has been off since 09:02.", ""),
    (facts(count(asleep=32), NIGHT, holders="Ben", alive=0), "working",
     "Ben's computer has been off since 09:02. Your 32 files have copies there.", ""),
    (facts(count(asleep=32, alone=1), NIGHT, holders="Ben", alive=0), "working",
     "Ben's computer has been off since 09:02. One new file waits for it.", ""),
    (facts(count(safe=8, short=2), NIGHT, alive=1, wanted=2), "working",
     "Ben's computer has been off since 09:02. 2 of 10 files wait for it.", ""),
    (facts(count(asleep=2), off("Ben", 4 * DAY), off("Cleo", 5 * DAY), alive=0), "risk",
     "Ben's and Cleo's computers have been off since Friday. Your 2 files have copies there.",
     "Have the computers switched on. If a member is gone for good, run 'capsa revoke NAME' with that member's name."),
    (facts(count(asleep=2), off("Ben", 4 * DAY), holders="Ben", alive=0), "risk",
     "Ben's computer has been off since Friday. Your 2 files have copies there.",
     "Have the computers switched on. If Ben is gone for good, run 'capsa revoke Ben'."),
    (facts(count(asleep=2), off("laptop", 4 * DAY), off("Ben", 4 * DAY), holders="Ben laptop", alive=0), "risk",
     "Ben's computer and your computer attic have been off since Friday. Your 2 files have copies there.",
     "If attic is lost, run 'capsa recover --replaces nrqxa5dpoa' if this computer replaces it, or else "
     "'capsa revoke nrqxa5dpoa'. Have the other computers switched on. "
     "If Ben is gone for good, run 'capsa revoke Ben'."),
    (facts(count(asleep=2), off("Ben", 9 * DAY, NOW.timestamp() + 20 * DAY), holders="Ben", alive=0), "working",
     "Ben's computer is away until 4 January 2027. Your 2 files have copies there.", ""),
    # copies that lack
    (facts(count(safe=212, alone=3788), alive=1, status={"repair_seconds": 2 * DAY}), "working",
     "3,788 of 4,000 files lack copies; they are being made, done by Thursday.", "Leave both computers on."),
    (facts(None, worst=Grade.SHORT, locked=True), "working",
     "Some files lack copies; they are being made.", "Leave the computers on."),
    (facts(count(safe=9), uploading=True), "working", "Files are being stored.", "Leave the computers on."),
    (facts(count(Grade.SHORT, safe=9)), "working",
     "Snapshots, earlier versions or catalogs of your files lack copies; they are being made.",
     "Leave the computers on."),
    (facts(count(short=9), wanted=3), "working", "Your 9 files lack copies until another computer joins.",
     f"{INVITE} If fewer copies are enough, run 'capsa copies 2'."),
    (facts(count(safe=4, alone=5), status={"refusing": named("Ben")}), "risk",
     "5 of 9 files lack copies: Ben has no more space for you.",
     "Ask for more space, or invite another person. 'capsa du' shows what takes the space, and how to free it."),
    (facts(count(alone=12), holders="", alive=0), "risk", "Only on this computer: your 12 files.", FIRST_PLACE),
    (facts(count(safe=3, uncopied=1)), "risk",
     "One file is on one computer only: no copies were asked for.", "Store files with --copies 1 or more."),
    # what is lost, or not known
    (facts(count(safe=38, lost=2)), "lost",
     "2 of 40 files could not be found on any computer.", "Run 'capsa repair' to see which."),
    (facts(count(safe=45, unknown=1), off("laptop", HOUR)), "working",
     "Your computer attic has been off since 13:00. One file could not be found.", ""),
    (facts(count(safe=45, unknown=1), off("laptop", -1)), "risk",
     "Your computer attic does not answer. One file could not be found.",
     "If attic is lost, run 'capsa recover --replaces nrqxa5dpoa' if this computer replaces it, or else "
     "'capsa revoke nrqxa5dpoa'. Otherwise switch it on."),
    (facts(count(safe=1, lost=1, marks=OLD), worst=Grade.SAFE, locked=True), "lost",
     "One file could not be found on any computer at the last count (13:59).",
     f"Run 'capsa repair' to see which. {UNLOCK}"),
    (facts(count(safe=30_000, lost=1, marks=OLD), worst=Grade.SAFE), "working",
     "Your files have changed since the last count (13:59), which did not find everything.",
     "Run 'capsa doctor' to count the files."),
    (facts(count(safe=30_000, lost=1, marks=CountFingerprint(b"heads")), worst=Grade.SAFE), "lost",
     "One file could not be found on any computer at the last count (13:59).",
     "Run 'capsa repair' to see which. Run 'capsa doctor' to count the files."),
    (facts(None, worst=Grade.UNKNOWN, locked=True), "risk",
     "Some data is on no computer that answers; whether files need it is not known.", UNLOCK),
    (facts(None, unchecked=True, locked=True), "working",
     "The files from your other computers have not been counted since they changed.", UNLOCK),
    (facts(count(safe=3), searching=True), "working", "The other computers are being asked for your files.", ""),
    # another computer keeps writing, which hides no fault in what it wrote before
    (facts(count(safe=3), searching=True, lag_milliseconds=900), "working",
     "The copies of the newest files from your other computers are being counted.", ""),
    (facts(None, worst=Grade.UNKNOWN, locked=True, searching=True, lag_milliseconds=900), "risk",
     "Some data is on no computer that answers; whether files need it is not known.", UNLOCK),
    # a claim that no file needs stays excused, until other claims lack copies
    (facts(count(safe=3, marks=OLD), worst=Grade.UNKNOWN), "safe", "Your files are safe at Ben's and Cleo's.", ""),
    (facts(count(safe=3, marks=CountFingerprint(b"heads")), worst=Grade.SHORT), "working",
     "Some files lack copies; they are being made.", "Leave the computers on."),
    (facts(count(safe=34), findings=(Finding("backup", Level.ERROR, "Pictures failed.", "Mend it."),)), "risk",
     "Pictures failed. Your 34 files are safe at Ben's and Cleo's.", "Mend it."),
]
# fmt: on


@pytest.mark.parametrize(("known", "safety", "sentence", "advice"), CASES)
def test_the_sentence_says_where_how_many_and_what_to_do(known, safety, sentence, advice):
    health_status = judge(known, NOW)
    assert (health_status.safety, health_status.sentence, health_status.advice) == (safety, sentence, advice)
    is_well = safety in ("safe", "empty")
    assert health_status.health == ("alone" if not known.files.status.alive else "ok" if is_well else "degraded")
    assert bool(health_status.reasons) == (health_status.health != "ok")
    assert any(one.level is Level.ERROR for one in health_status.findings) == (safety in ("risk", "lost"))
    assert not (is_well and health_status.problems)


def test_it_is_never_green_while_anything_is_missing():
    for grade, silent, alive, locked in product(list(Grade)[1:], ((), (NIGHT,)), (0, 1), (False, True)):
        for counted in (None, count(grade, safe=3), count(safe=2, **{grade.name.lower(): 1})):
            known = facts(counted, *silent, alive=alive, locked=locked, worst=grade)
            assert judge(known, NOW).safety not in (Safety.SAFE, Safety.EMPTY), known


@pytest.mark.parametrize(
    ("changes", "safety", "says", "problem"),
    [
        ({"full": True}, "risk", "This computer's disk is full: nothing new is stored on it.", Problem.FULL),
        ({"failure": "The disk failed."}, "risk", "The disk failed.", Problem.DISK),
        ({"damaged": 1}, "risk", "Data on this computer's disk is damaged (1 block).", Problem.DAMAGE),
        ({"missed": 2}, "working", "Another node misses 2 blocks that were stored here.", Problem.DAMAGE),
        ({"duplicate": True}, "risk", "Another process uses a copy of this data directory", None),
        ({"distrusted": named("Ben")}, "working", "Copies on Ben do not count", None),
        (
            {"slowed": (SlowedOwner(b"", "Ben", ("requests",)),)},
            "working",
            "This computer is rate-limiting members",
            None,
        ),
        ({"gone": 7, "vanished": 6}, "working", "6 of 9 other nodes went offline at once", None),
        ({"admitted": False}, "working", "No member has accepted this computer yet.", None),
        ({"left": True}, "working", "This computer has left the network.", None),
    ],
)
def test_what_is_amiss_with_the_node_is_told_first(changes, safety, says, problem):
    health_status = judge(facts(count(safe=2), status=changes), NOW)
    assert (health_status.safety, health_status.health) == (safety, "degraded")
    assert health_status.sentence.startswith(says)
    assert [reason.startswith(says) for reason in health_status.reasons] == [True]
    assert health_status.problems == ({problem: health_status.reasons[0]} if problem else {})


def test_a_computer_that_is_shut_out_does_not_say_that_the_others_are_off():
    health_status = judge(facts(count(asleep=2, alone=1), NIGHT, alive=0, status={"shut_out": True}), NOW)
    assert health_status.sentence == f"{SHUT_OUT} This computer cannot tell whether your files are safe at the others."
    assert (health_status.safety, health_status.advice, set(health_status.problems)) == (
        Safety.RISK,
        RESCUE.text,
        {Problem.COPIES},
    )
    assert "if you were revoked yourself, ask for a new invite" in health_status.advice


def test_a_lost_file_stays_the_worst_of_many_problems():
    failed = tuple(Finding("backup", Level.ERROR, f"Folder {number} failed.") for number in range(50))
    health_status = judge(facts(count(lost=1), findings=failed), NOW)
    assert health_status.safety is Safety.LOST
    assert health_status.sentence == "One file could not be found on any computer. Folder 0 failed. Folder 1 failed."
    assert (len(health_status.reasons), set(health_status.problems)) == (51, {Problem.COPIES, Problem.BACKUP})


def test_the_owner_is_not_told_of_computers_that_are_expected_back():
    away = off("Ben", 9 * DAY, NOW.timestamp() + DAY)
    assert not judge(facts(count(asleep=2), away, alive=0), NOW).problems
    assert Problem.COPIES in judge(facts(count(asleep=2), off("Ben", 9 * DAY), alive=0), NOW).problems
    assert Problem.COPIES in judge(facts(count(alone=2), NIGHT, alive=0), NOW).problems


def test_the_owner_is_told_of_missing_copies_whatever_else_the_sentence_says():
    assert not judge(facts(count(safe=2, uncopied=1), wanted=0), NOW).problems
    assert Problem.COPIES in judge(facts(count(alone=2, uncopied=1)), NOW).problems
    assert Problem.COPIES in judge(facts(count(alone=2), searching=True), NOW).problems
    assert Problem.COPIES in judge(facts(count(lost=1, marks=OLD)), NOW).problems


def test_times_are_told_as_people_do() -> None:
    ends = {30: "in a minute", 1200: "in 20 minutes", 4 * 3600: "by 19:00", 86400: "by tomorrow"}
    assert {seconds: tell_end(NOW, seconds) for seconds in ends} == ends
    assert tell_end(NOW, 30 * 86400) == "by 14 January 2027"
    assert tell_end(NOW, 10**12)
    assert [tell_since(NOW, NOW - timedelta(days=days)) for days in (1, 3, 20)] == [
        "yesterday",
        "Saturday",
        "25 November",
    ]


def test_an_owner_whose_own_computers_are_full_is_not_advised_to_invite_a_person():
    known = facts(count(short=9), holders="laptop", status={"refusing": named("laptop")})
    advice = judge(replace(known, files=replace(known.files, has_one_owner=True)), NOW).advice
    assert advice.startswith("Give your computers more space, or add another computer.")
