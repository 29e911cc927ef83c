"""Alerts to an ntfy topic and pings to a healthcheck URL, on a server on loopback."""

from __future__ import annotations

import asyncio
import socket
import time
from base64 import b64encode

import pytest

import capsa
from capsa.api.backup.jobs.status import write_troubles
from capsa.api.health import alerts, notifications
from capsa.api.health.alarms import RemoteAlarms
from capsa.api.health.alerts import Destinations, check_alerts, send_test
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import HomeSettings, read_settings, write_settings
from capsa.api.node_runner import run_home
from capsa.core.health.alarms import Alarm, AlarmEvent, Problem, ProblemHistory
from capsa.core.health.alerts import Service, alert_of
from capsa.core.health.files import Safety
from capsa.core.health.status import HealthStatus
from capsa.errors import UnreachableError, UsageError
from capsa.net.tls import server_context
from capsa.net.transports.proxies import Proxy
from tests.api.schedule.stubs import AtOnce
from tests.net.certificates import make_certificate
from tests.node.network import live, until, write
from tests.webhooks import CHECK, TOPIC, answer, webhooks

FAILED = {Problem.DRILL: "The drill failed: Taxes/divorce.pdf is missing."}


@pytest.fixture
def server():
    with webhooks() as server:
        yield server


@pytest.fixture
def home(tmp_path, server):
    capsa.create_home(root := tmp_path / "ann", name="Zoë", copies=0)
    write_settings(root, HomeSettings(ntfy_url=server.url(TOPIC), healthcheck_url=server.url(CHECK)))
    return DataDirectory.open(root)


async def look(home, problems, safety=Safety.WORKING, passed_s=900.0):
    """Look once, as each process that the node starts does."""
    health_status = HealthStatus(
        safety, " ".join(problems.values()), "", "ok", (), problems, tuple(check_alerts(home.root))
    )
    await RemoteAlarms(home.root, Destinations.of(read_settings(home.root)), AtOnce()).look(
        problems, passed_s, health_status
    )


async def test_a_problem_and_its_end_are_told_once_without_names_and_pings_stop_meanwhile(home, server):
    await look(home, {})
    for _ in range(2):
        await look(home, FAILED)
    assert len(server.bodies(CHECK)) == 1
    await look(home, {}, passed_s=3600)
    began, over = server.bodies(TOPIC)
    assert began.startswith("Zoë: A test restore has failed.") and "No longer" in over
    assert [request.command for request in server.requests] == ["GET", "POST", "POST", "GET"]
    assert server.requests[1].headers["Priority"] == "high"
    assert not any("Taxes" in f"{request.headers}{request.body}" for request in server.requests)


@pytest.mark.parametrize("problem", Problem)
def test_no_alert_repeats_the_message_of_its_alarm(problem):
    assert not any("Taxes" in repr(alert_of(Alarm(problem, event, "Taxes", 0), "Ann")) for event in AlarmEvent)


async def test_a_friend_who_is_away_stops_no_ping_until_that_lasts_but_a_risk_does_at_once(home, server):
    await look(home, {Problem.COPIES: "Ben is away."})
    await look(home, {Problem.BACKUP: "It failed."}, Safety.RISK)
    write_troubles(
        home.root, {Problem.COPIES: ProblemHistory(time.time() - 4 * 86400, "", time.time(), 10**4)}, "alerted.json"
    )
    write_settings(home.root, HomeSettings(ntfy_url=""))
    await look(home, {Problem.COPIES: "Ben is away."})
    assert [request.path for request in server.requests] == [f"/{CHECK}"]
    write_settings(home.root, HomeSettings(ntfy_url=server.url(TOPIC)))
    await look(home, {Problem.COPIES: "Ben is away."})
    assert len(server.bodies(TOPIC)) == 1, "a topic that is set later is told"


@pytest.mark.gate
async def test_no_ping_is_sent_until_the_recovery_words_were_shown(server, tmp_path, monkeypatch):
    async def pings(*, were_shown):
        monkeypatch.setattr("capsa.api.health.assessment.were_words_shown", lambda root: were_shown)
        to = Destinations.of(HomeSettings(healthcheck_url=server.url(CHECK)))
        await RemoteAlarms(tmp_path / "ann", to, AtOnce()).ask_node(900.0)
        return len(server.bodies(CHECK))

    async with live(tmp_path, copies=1) as network, capsa.AsyncClient(tmp_path / "ann") as ann:
        await network.up("bob")
        await network.acquainted("ann", "bob")
        await ann.put(write(tmp_path / "letter", b"Dear Bob"))
        assert await pings(were_shown=False) == 0
        assert await pings(were_shown=True) == 1


async def test_a_failed_ping_does_not_stop_the_next_one(home, server):
    server.answer = answer(500)
    await look(home, {})
    assert check_alerts(home.root)
    server.answer = None
    await look(home, {})
    assert not check_alerts(home.root)


async def test_a_failed_alert_is_shown_and_sent_again_at_the_next_look(home, server, caplog):
    for problems in (FAILED, {}):
        server.answer, before = answer(429, TOPIC.encode()), len(server.bodies(TOPIC))
        await look(home, problems, Safety.RISK, 3600)
        [finding] = check_alerts(home.root)
        assert "ntfy topic" in finding.message and "HTTP 429" in finding.message
        server.answer = None
        for _ in range(2):
            await look(home, problems, Safety.RISK)
        assert len(server.bodies(TOPIC)) == before + 2 and not check_alerts(home.root)
    assert "HTTP 429" in caplog.text and TOPIC not in caplog.text


@pytest.mark.parametrize(
    ("service", "raw", "endless", "said"),
    [
        (Service.NTFY, answer(403), b"", "refuses the login"),
        (Service.NTFY, answer(200, b"<html>Welcome to our hotel"), b"", "not that of an ntfy server"),
        (Service.NTFY, answer(301, headers="Location: /elsewhere\r\n"), b"", "redirects"),
        (Service.NTFY, b"HTTP/1.1 200 OK\r\n\r\n", b"x" * 4096, "not that of an ntfy server"),
        (Service.NTFY, b"HTTP/1.1 200 OK\r\nX: ", b"x" * 4096, "did not answer in HTTP"),
        (Service.NTFY, f"{TOPIC}\r\n\r\n".encode(), b"", "did not answer in HTTP"),
        (Service.HEALTHCHECK, b"", b"HTTP/1.1 100 Continue\r\n\r\n", "HTTP 100"),
        (Service.HEALTHCHECK, answer(200, b"OK (not found)"), b"", "no such check"),
        (Service.HEALTHCHECK, answer(200, b"OK (rate limited)"), b"", "ignored the ping"),
    ],
    ids=range(9),
)
async def test_an_answer_that_is_no_acceptance_is_a_failure_until_the_url_changes(
    home, server, service, raw, endless, said
):
    server.answer, server.endless = raw, endless
    with pytest.raises(UnreachableError, match=said) as failed:
        await send_test(home, service, AtOnce())
    assert [finding.message for finding in check_alerts(home.root)] == [failed.value.message]
    assert TOPIC not in failed.value.message and failed.value.__context__ is None and len(server.requests) == 1
    write_settings(home.root, HomeSettings(ntfy_url=server.url("other"), healthcheck_url=""))
    assert not check_alerts(home.root)


async def test_a_server_that_hangs_or_is_gone_is_given_up(home, server, monkeypatch):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        write_settings(home.root, HomeSettings(healthcheck_url=f"http://127.0.0.1:{closed.getsockname()[1]}/{CHECK}"))
        with pytest.raises(UnreachableError, match="cannot be reached"):
            await send_test(home, Service.HEALTHCHECK, AtOnce())
    monkeypatch.setattr(alerts, "ANSWER_S", 0.05)
    server.answer = b"HTTP/1.1 200"
    with pytest.raises(UnreachableError, match="did not answer within"):
        await send_test(home, Service.NTFY, AtOnce())


@pytest.mark.parametrize(("written", "sent"), [("", None), (":tk_1@", b":tk_1"), ("ann:p%40ss@", b"ann:p@ss")])
async def test_a_login_and_a_query_in_the_url_reach_the_server(home, server, written, sent):
    write_settings(home.root, HomeSettings(ntfy_url=server.url(f"ntfy/{TOPIC}?tags=floppy_disk", written)))
    await send_test(home, Service.NTFY, AtOnce())
    [request] = server.requests
    assert (request.path, request.headers["Host"]) == (
        f"/ntfy/{TOPIC}?tags=floppy_disk",
        f"127.0.0.1:{server.server_port}",
    )
    assert request.headers["Authorization"] == (sent and f"Basic {b64encode(sent).decode()}")


@pytest.mark.gate
async def test_a_certificate_must_be_trusted(home, tmp_path):
    files = make_certificate(tmp_path)
    with webhooks(server_context(files, "")) as secure:
        write_settings(home.root, HomeSettings(ntfy_url=secure.url(TOPIC)))
        with pytest.raises(UnreachableError, match="authority that this computer does not know"):
            await send_test(home, Service.NTFY, AtOnce())
        write_settings(home.root, HomeSettings(tls_authorities=files.authorities))
        await send_test(home, Service.NTFY, AtOnce())
        assert len(secure.bodies(TOPIC)) == 1


async def test_a_proxy_is_used(home, server, monkeypatch):
    monkeypatch.setattr("capsa.net.webhook.proxy_for", lambda url: Proxy("HTTP_PROXY", "127.0.0.1", server.server_port))
    write_settings(home.root, HomeSettings(ntfy_url=f"http://ntfy.invalid/{TOPIC}"))
    await send_test(home, Service.NTFY, AtOnce())
    assert [request.headers["Host"] for request in server.requests] == ["ntfy.invalid"]


@pytest.mark.parametrize(
    "line",
    [
        f'ntfy_url = "ntfy.example/{TOPIC}"',
        f'ntfy_url = "https://ntfy.example/{TOPIC}/"',
        f'ntfy_url = "https://ann:{TOPIC}/x@ntfy.example/a"',
        f"ntfy_url = “{TOPIC}”",
        f"ntfy = https://ntfy.example/{TOPIC}",
        f'healthcheck_url = "file:///{TOPIC}"',
        f'healthcheck_url = "https://hc.example/{TOPIC}\\r\\nX: y"',
        f'healthcheck_url = "https://[{TOPIC}/"',
        f'healthcheck_url = ["{TOPIC}"]',
    ],
)
def test_a_wrong_url_is_refused_without_being_repeated(tmp_path, line):
    (tmp_path / "capsa.toml").write_text(line)
    with pytest.raises(UsageError) as refused:
        read_settings(tmp_path)
    assert TOPIC not in (refused.value.message + refused.value.hint).replace(str(tmp_path), "")


def test_a_topic_alone_is_one_of_the_public_server_and_is_in_no_representation(tmp_path):
    (tmp_path / "capsa.toml").write_text(f'ntfy_url = " {TOPIC} "')
    assert (settings := read_settings(tmp_path)).ntfy_url == f"https://ntfy.sh/{TOPIC}"
    assert TOPIC not in f"{settings} {Destinations.of(settings)}"


@pytest.mark.full
async def test_a_running_node_follows_its_settings_pings_and_shows_a_failure(home, server, monkeypatch):
    monkeypatch.setattr(notifications, "LOOK_S", 0.05)
    monkeypatch.setattr(notifications, "read_result", lambda process, _: process.wait())
    monkeypatch.setattr("capsa.api.schedule.supervisor.LOOK_S", 0.05)
    # Once the URLs are stored, this home has data without copies, and rightly sends no ping.
    monkeypatch.setattr("capsa.api.schedule.supervisor.is_outdated", lambda stored, current: False)
    server.answer, ready = answer(500), asyncio.Event()

    async def is_shown():
        return "healthcheck URL was not delivered" in (await client.status()).sentence

    async with asyncio.TaskGroup() as tasks:
        node = tasks.create_task(run_home(home.root, HomeSettings(listen=(), capacity=0), lambda _: ready.set()))
        await ready.wait()
        async with capsa.AsyncClient(home.root) as client:
            await until(is_shown)
            assert CHECK not in repr(await client.status())
        node.cancel()


@pytest.mark.parametrize("name", ["ntfy_url", "healthcheck_url", "log_file"])
@pytest.mark.parametrize("value", ['"off"', '" None "', '"NO"', '"disabled"', '"false"', "false"])
def test_a_word_for_off_names_no_destination(tmp_path, name, value):
    (tmp_path / "capsa.toml").write_text(f"{name} = {value}")
    assert getattr(read_settings(tmp_path), name) == ""


def test_a_word_for_on_is_not_taken_for_a_public_topic(tmp_path):
    (tmp_path / "capsa.toml").write_text('ntfy_url = "On"')
    with pytest.raises(UsageError, match="ntfy_url"):
        read_settings(tmp_path)
