"""The banner's buttons carry out their remedies, and acknowledge only what the user has seen."""

from __future__ import annotations

import pytest

from capsa.advice import advise, at_terminal
from capsa.core.health.diagnosis.network import RESCUE
from capsa.errors import RefusedError
from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.demo.processes import run_well
from capsa.frontends.http.buttons import DIRECT_LABELS, LINKS
from capsa.frontends.http.problems import problem_of


def test_every_button_stands_for_a_command():
    assert {action.split()[0] for action in (*LINKS, *DIRECT_LABELS)} <= set(SUMMARIES)


def test_an_error_has_a_link_for_the_web_ui_and_a_command_for_programs():
    error = RefusedError("No.", advise("Run `capsa kit`.", web="Print it.") + at_terminal("Or add --force."))
    shown = problem_of(error, plain=True)
    assert (shown.hint, [one.link for one in shown.buttons]) == ("Print it.", ["#/welcome/"])
    assert problem_of(error).hint == "Run 'capsa kit'. Or add --force."


@pytest.mark.full
def test_a_warning_that_appears_during_the_question_is_not_acknowledged_unseen(site):
    def send(**body):
        return site.local("POST", "/local/remedies", {"remedy": button["remedy"], **body}).json["to_confirm"]

    (site.home / "drill.json").write_text("damaged")
    [button] = site.local("GET", "/health/banner").json["messages"][0]["buttons"]
    assert site.call("GET", "/health/banner").json["messages"][0]["buttons"] == []  # a token may not press it
    [first] = send()
    (site.home / "kept.json").write_text("damaged")
    both = send(confirmed=[first])
    assert len(both) == 2 and site.call("GET", "/health").json["safety"] == "risk"
    assert send(confirmed=both) == [] and site.call("GET", "/health").json["safety"] == "empty"


@pytest.mark.full
def test_a_button_updates_the_disks_and_runs_no_other_command(site, tmp_path):
    sync = {"remedy": {"action": "target sync"}}
    assert site.local("POST", "/local/remedies", sync).json["title"] == "No backup disk is plugged in."
    (disk := tmp_path / "USB").mkdir()
    run_well(site.home, "target", "add", str(disk))
    assert site.local("POST", "/local/remedies", sync).json["link"] == "#/backups/"
    assert [job["action"] for job in site.local("GET", "/local/targets/jobs").json["jobs"]] == ["sync"]
    assert site.local("POST", "/local/remedies", {"remedy": {"action": "rm", "arguments": ["-r", "a"]}}).status == 400


def test_the_web_ui_tells_a_revoked_computer_to_rescue_its_files():
    assert "some files may be only on this disk" in RESCUE.web
