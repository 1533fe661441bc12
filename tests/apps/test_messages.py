"""An application's messages in records, reports and the lab."""

import asyncio
import json
import socket
import ssl
import sys
from contextlib import closing

import pytest
import trio

from swimnomad import Simulation
from swimnomad.scenario.backends.sim import socket_messages
from swimnomad.scenario.backends.sim.socket_messages import describe_content
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.report.page import write_page
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import MessageLine, OmittedLine
from swimnomad.tools.report.recorder import Recorder
from tests.apps.support import pair
from tests.interop.browser import open_tab
from tests.tools.lab.page_support import open_lab, select
from tests.tools.report.page_reader import unpacked

LIMIT = 90.0
GREETING = "<script>hello</script>"
RUMOURS = """
cluster: {nodes: 3, app: "tests.apps.rumours:main", app-members: "tests.apps.rumours:members"}
steps: [%s]
duration: 20s
"""
PAUSE = RUMOURS % "{at: 2s, pause: {target: node-3, for: 5s}}"
PARTITION = RUMOURS % "{at: 2s, partition: {side: node-3, for: 5s}}"
PROGRAM = """
import socket, sys, time
udp = socket.socket(type=socket.SOCK_DGRAM)
if sys.argv[1] == "server":
    udp.bind(("", 80))
    listener = socket.create_server(("", 80))
    connection, _ = listener.accept()
    connection.sendall(connection.recv(99).upper())
else:
    udp.sendto(b"packet", ("server", 80))
    connection = socket.create_connection(("server", 80))
    connection.sendall(b"request")
time.sleep(99)
"""


def record(text, directory):
    """Run a scenario, and return its result and the lines of its record."""
    path = directory / "record.jsonl"
    result = run_scenario(
        load_text(text), 1, RunOptions(watched_by=Recorder(path), allow_commands=True)
    )
    return result, read_record(path).lines


@pytest.fixture
def reported(tmp_path):
    """Return a function that lists the messages in a simulation's report."""

    def messages(sim):
        sim.report(tmp_path / "report.html")
        lines = unpacked((tmp_path / "report.html").read_text())[1:-1]
        names = {line[2]: line[3] for line in lines if line[1] == "node"}
        rows = [line[2:] for line in lines if line[1] == "message"]
        return [
            (names[source], transport, "lost" if arrived is None else "arrived", size, text)
            for source, _, transport, arrived, (text, *_), size in rows
            if size is not None
        ]

    return messages


def send_udp(data, host="server", port=80):
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.sendto(data, (host, port))


async def udp_server():
    loop = asyncio.get_running_loop()
    await loop.create_datagram_endpoint(asyncio.DatagramProtocol, ("0.0.0.0", 80))


async def tcp_server(**options):
    async def serve(reader, writer):
        with closing(writer):
            await reader.read()

    await asyncio.start_server(serve, "0.0.0.0", 80, **options)


@pytest.mark.parametrize(
    ("data", "text"),
    [
        ("grüß".encode(), "grüß"),
        (b"", ""),
        (b"\x82\xa4ping\x00", r"\x82\xa4ping\x00"),
        ("\x1b[2J\u202e\r\n".encode(), r"\x1b[2J\u202e\r\n"),
        (b'{"password": "hunter2"}', '{"password": "<redacted>"}'),
        (b"\xfftoken=ab\xffcd", r"\xfftoken=<redacted>"),
        (b"Authorization: Bearer abc123\r\n", r"Authorization: Bearer <redacted>\r\n"),
        (b"x" * 180 + b" s3://user:" + b"p" * 40 + b"@a", "x" * 180 + " s3://<redacted>@a"),
        (b"\xff" * 500, r"\xff" * 49 + r"\xf…"),
    ],
)
def test_content_is_printable_redacted_and_truncated(data, text):
    assert describe_content(data, "datagram") == text


def test_udp_packets_have_their_size_and_fate(reported):
    async def client():
        send_udp(b"a" * 1000)
        send_udp(b"closed port", port=81)
        send_udp(b"to itself", "127.0.0.1")
        send_udp(b"to no node", "10.0.0.99")
        await asyncio.sleep(1)
        send_udp(b"partitioned")

    with pair(udp_server, client, app_loop="asyncio") as sim:
        sim.partition("server", at="1.5s")
        sim.run("1s")
        early = reported(sim)
        sim.run("20s")
        assert early == reported(sim)
    assert early == [
        ("client", "udp", "arrived", 1000, "a" * 199 + "…"),
        ("client", "udp", "lost", 11, "closed port"),
        ("client", "udp", "lost", 11, "partitioned"),
    ]


@pytest.mark.parametrize(("duration", "fate"), [("2s", "arrived"), ("60s", "lost")])
def test_stalled_packet_arrives_only_when_the_stall_ends(reported, duration, fate):
    async def client():
        send_udp(b"held")

    with pair(udp_server, client, app_loop="asyncio") as sim:
        sim.stall(duration, target="server", packets="late")
        sim.run("4s")
        assert reported(sim) == [("client", "udp", fate, 4, "held")]


def test_blocked_tcp_data_is_lost_and_then_retransmitted(reported):
    async def client():
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection("server", 81)
        _, writer = await asyncio.open_connection("server", 80)
        with closing(writer):
            writer.write(b"first")
            await asyncio.sleep(1)
            writer.write(b"second")
            _, other = await asyncio.open_connection("server", 80)
            other.close()

    with pair(tcp_server, client, app_loop="asyncio") as sim:
        sim.partition("server", at="1.5s", duration="1s")
        sim.run("5s")
        assert reported(sim) == [
            ("server", "tcp", "arrived", 0, "(connection refused)"),
            ("client", "tcp", "arrived", 5, "first"),
            ("client", "tcp", "lost", 6, "second"),
            ("client", "tcp", "lost", 0, "(connection attempt)"),
            ("client", "tcp", "arrived", 6, "second"),
        ]


def test_tls_is_shown_by_record_type(reported, pem):
    async def server():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pem)
        await tcp_server(ssl=context)

    async def client():
        context = ssl.create_default_context(cafile=pem)
        _, writer = await asyncio.open_connection("server", 80, ssl=context)
        with closing(writer):
            writer.write(b"private")

    with pair(server, client, app_loop="asyncio") as sim:
        sim.run("2s")
        texts = [text for *_, text in reported(sim)]
    assert {"(TLS handshake)", "(TLS encrypted data)"} <= set(texts)
    assert all(text.startswith("(TLS ") for text in texts)


@pytest.mark.live
def test_commands_have_messages_also_after_a_replay(reported, tmp_path):
    (tmp_path / "node.py").write_text(PROGRAM)
    program = {"command": [sys.executable, str(tmp_path / "node.py"), "{name}"]}
    expected = [
        ("client", "udp", "arrived", 6, "packet"),
        ("client", "tcp", "arrived", 7, "request"),
        ("server", "tcp", "arrived", 7, "REQUEST"),
    ]
    with Simulation(["server", "client"], program=program) as sim:
        sim.run("2s")
        assert reported(sim) == expected
        sim.logs()  # This replays the recorded turns.
        assert reported(sim) == expected


def test_recording_does_not_change_the_run(tmp_path):
    text = RUMOURS % "{loss: {target: node-1, rate: 30%}}, {at: 5s, kill: node-3}"
    observed, lines = record(text, tmp_path)
    plain = run_scenario(load_text(text), 1, RunOptions(allow_commands=True))
    assert any(isinstance(line, MessageLine) for line in lines)
    assert plain.journal_sha256 is not None
    assert observed.journal_sha256 == plain.journal_sha256
    assert observed.flap_episodes == plain.flap_episodes


def test_long_run_keeps_the_messages_around_faults_and_failures(tmp_path, monkeypatch):
    text = RUMOURS.replace("20s", "60s") % "{at: 30s, kill: node-3}"
    everything = [line for line in record(text, tmp_path)[1] if isinstance(line, MessageLine)]
    monkeypatch.setattr(socket_messages, "FIRST_MAX", 6)
    _, lines = record(text, tmp_path)
    kept = [line for line in lines if isinstance(line, MessageLine)]
    assert kept[:6] == everything[:6]
    assert {int(line.time) for line in kept[6:]} == set(range(28, 35))
    omitted = sum(line.count for line in lines if isinstance(line, OmittedLine))
    assert len(kept) + omitted == len(everything)


@pytest.mark.parametrize(("limit", "most"), [("SHOWN_MAX", 10), ("LOGGED_MAX", 50)])
def test_messages_above_a_limit_are_only_counted(tmp_path, monkeypatch, limit, most):
    monkeypatch.setattr(socket_messages, limit, 10)
    _, lines = record(RUMOURS % "", tmp_path)
    kept = sum(isinstance(line, MessageLine) for line in lines)
    omitted = sum(line.count for line in lines if isinstance(line, OmittedLine))
    assert 10 <= kept <= most
    assert kept + omitted == 3 * 2 * 20


def test_summary_counts_the_flaps_of_stale_gossip(tmp_path):
    result, _ = record(PAUSE, tmp_path)
    late = sum(flap.start_s > 7 for flap in result.flap_episodes)
    assert late > 2
    assert f"while paused, {late} times after resuming)" in result.headline


@pytest.mark.live
@pytest.mark.needs("chromium")
async def test_report_draws_the_messages(tmp_path, monkeypatch):
    monkeypatch.setattr(socket_messages, "FIRST_MAX", 6)
    await trio.to_thread.run_sync(record, PARTITION, tmp_path)
    write_page(tmp_path / "record.jsonl", tmp_path / "report.html")
    with trio.fail_after(LIMIT):
        async with open_tab((tmp_path / "report.html").as_uri(), tmp_path / "browser") as tab:
            await tab.until("document.body?.dataset.state")
            labels = await tab.evaluate(f"{select('#messages svg')}.textContent")
            section = await tab.evaluate(f"{select('#messages')}.innerText")
            flaps = await tab.evaluate(f"{select('#flaps')}.innerText")
            assert not await tab.evaluate("document.querySelectorAll('main script').length")
            assert not tab.complaints
    assert f"29 B {GREETING} node-1, lost" in labels
    assert f"node-1\tnode-3\tlost\t29 B, UDP\t{GREETING} node-1" in section
    assert "of the application's 120 messages were recorded" in section
    assert "started after the fault had ended" in flaps


@pytest.mark.live
@pytest.mark.needs("chromium")
async def test_lab_shows_the_messages_of_a_running_application(tmp_path):
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path, scenario=load_text(PARTITION)) as lab:
            await lab.advance(3)
            await lab.click_node("node-1")
            await lab.reads("#details", f"node-2 → node-1, UDP, 29 B{GREETING} node-2")
            await lab.reads("#details", f"node-1 → node-3, UDP, 29 B, lost{GREETING} node-1")
            assert await lab.is_visible("#details .messages li")
            assert not await lab.tab.evaluate("document.querySelectorAll('main script').length")
            await lab.reads("#details h2", "node-1: running")
            await lab.reads("#details p", "The process reports only its member list.")
            await lab.play()
            await lab.tab.until(f"!{select('#kinds .kind-app')}.parentElement.hidden")


@pytest.mark.live
@pytest.mark.needs("chromium")
async def test_lab_describes_the_process_of_a_node_without_a_member(tmp_path):
    steps = [{"at": "1s", "pause": "node-2"}, {"kill": "node-3"}]
    text = json.dumps({"cluster": {"nodes": 3, "app": "tests.apps.rumours:main"}, "steps": steps})
    with trio.fail_after(LIMIT):
        async with open_lab(3, tmp_path, scenario=load_text(text)) as lab:
            await lab.advance(30)
            for node, words in (
                ("node-1", "The application is running, and lists no peers."),
                ("node-2", "The process is paused."),
                ("node-3", "The process is not running."),
            ):
                await lab.click_node(node)
                await lab.reads("#details p", words)
            await lab.reads("#details .messages", "node-1 → node-3, UDP, 36 B, lost")
