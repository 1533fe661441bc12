import io
import json
import os
import re

import trio
from hypothesis import given
from hypothesis import strategies as st

from swimnomad.base.names import Address
from swimnomad.live.agent.console import Console, configuration_block
from swimnomad.live.logs.event_log import EventLog
from swimnomad.live.logs.log import AgentLog, Level, LogLine, json_form, text_form
from swimnomad.live.runtime.stdout_writer import HELD_BYTES_MAX
from swimnomad.live.runtime.throttle import HostileLog
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ServerConfig
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.gossip.peers import ServerAdded
from swimnomad.protocol.serf.events import Member, MemberFailed, MemberJoined, MemberLeft, Status
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import InputDropped, NodeSuspected
from tests.helpers import dev_config

any_char = st.characters(exclude_categories=())
VERSIONS = bytes((1, 5, 2, 2, 5, 4))
MEMBER = Member("s1.global", bytes((10, 0, 0, 1)), 4648, {}, Status.ALIVE, VERSIONS)


def lines_of(*events: Event) -> list[str]:
    lines: list[LogLine] = []
    log = AgentLog(Level.TRACE, lines.append)
    event_log = EventLog("me.global", log.write, lambda: 0.0)
    for event in events:
        event_log.note(event)
    return [text_form(line).partition(" ")[2] for line in lines]


def test_member_event_messages_match_serf() -> None:
    assert lines_of(
        MemberJoined(MEMBER), MemberFailed(MEMBER), MemberLeft(MEMBER), MemberLeft(MEMBER, True)
    ) == [
        "[INFO]  nomad: serf: EventMemberJoin: s1.global 10.0.0.1",
        "[INFO]  nomad: serf: EventMemberFailed: s1.global 10.0.0.1",
        "[INFO]  nomad: serf: EventMemberLeave: s1.global 10.0.0.1",
        "[INFO]  nomad: serf: EventMemberLeave (forced): s1.global 10.0.0.1",
    ]


def test_suspicion_is_logged_only_by_probing_node() -> None:
    node = ("s2.global", bytes(4), 4648, b"", VERSIONS, 1)
    assert lines_of(NodeSuspected(*node, accuser="other.global")) == []
    assert lines_of(NodeSuspected(*node, accuser="me.global")) == [
        "[INFO]  nomad: memberlist: Suspect s2.global has failed, no acks received"
    ]


def test_ambiguous_values_are_quoted() -> None:
    line = LogLine(0.0, Level.WARN, "agent.joiner", "join failed", {"a": "b c", "n": 3, "e": ""})
    assert text_form(line).endswith('[WARN]  agent.joiner: join failed: a="b c" n=3 e=""')


def test_json_log_keys_match_nomad() -> None:
    line = LogLine(1614119386.123456, Level.INFO, "nomad", "serf: hello", {"server": "s1"})
    record = json.loads(json_form(line))
    assert record["@level"] == "info"
    assert record["@message"] == "serf: hello"
    assert record["@module"] == "nomad"
    assert record["server"] == "s1"
    assert re.fullmatch(
        r"2021-02-2\dT\d\d:\d\d:\d\d\.123456(Z|[+-]\d\d:\d\d)", record["@timestamp"]
    )


@given(st.text(any_char), st.text(any_char))
def test_remote_text_cannot_inject_lines_or_terminal_escapes(message: str, value: str) -> None:
    lines: list[LogLine] = []
    AgentLog(Level.INFO, lines.append).write(Level.INFO, "nomad", message, key=value)
    assert text_form(lines[0]).isprintable()
    assert json_form(lines[0]).isprintable()


def test_lines_below_log_level_are_suppressed() -> None:
    lines: list[LogLine] = []
    log = AgentLog(Level.WARN, lines.append)
    log.write(Level.INFO, "agent", "quiet")
    log.level = Level.INFO
    log.write(Level.INFO, "agent", "loud")
    assert [line.message for line in lines] == ["loud"]


def test_hostile_source_is_logged_once_per_interval_with_suppressed_count() -> None:
    log = HostileLog(interval=10.0)
    assert log.note("10.0.0.1", "bad checksum", now=0.0) == (
        "dropped input from 10.0.0.1: bad checksum"
    )
    assert log.note("10.0.0.1", "bad checksum", now=5.0) is None
    assert log.note("10.0.0.1", "other", now=9.9) is None
    assert log.note("10.0.0.2", "bad label", now=9.9) is not None
    assert log.note("10.0.0.1", "bad label", now=10.0) == (
        "dropped input from 10.0.0.1: bad label (2 more since the last such line)"
    )


def test_spoofed_sources_share_one_entry_when_table_is_full() -> None:
    log = HostileLog(interval=10.0, sources_max=100)
    logged = [log.note(f"10.0.{n // 250}.{n % 250}", "junk", now=1.0) for n in range(5000)]
    assert sum(line is not None for line in logged) == 101
    assert len(log) == 101
    assert log.note("192.0.2.1", "junk", now=20.0) is not None
    assert len(log) == 1  # expired entries are evicted


def test_dropped_input_flood_is_logged_once() -> None:
    drops = [InputDropped(Address("10.0.0.9", port), "not a message") for port in range(1, 500)]
    assert lines_of(*drops) == [
        "[WARN]  nomad: memberlist: dropped input from 10.0.0.9: not a message"
    ]


def test_server_table_messages_match_nomad() -> None:
    server = next(iter(_servers()))
    assert lines_of(ServerAdded(server)) == [
        '[INFO]  nomad: adding server: server="s1.global (Addr: 10.0.0.1:4647) (DC: dc1)"'
    ]


def _servers() -> list[Server]:
    from swimnomad.nomad.config.tags import parse_server

    config = AgentConfig(name="s1", server=ServerConfig(enabled=True))
    tags = config.server_tags("")
    server = parse_server(Member("s1.global", bytes((10, 0, 0, 1)), 4648, tags, Status.ALIVE, b""))
    assert server is not None
    return [server]


def test_console_buffers_logs_until_agent_starts() -> None:
    out, errors = io.StringIO(), io.StringIO()
    console = Console(out, errors)
    log = AgentLog(Level.INFO, console.log)
    console.announce_start(dev_config())
    log.write(Level.INFO, "nomad", "early")
    assert "early" not in out.getvalue()
    console.announce_started(dev_config(), Address("127.0.0.1", 4646))
    log.write(Level.INFO, "nomad", "late")
    text = out.getvalue()
    assert text.startswith(
        "==> No configuration files loaded\n==> Starting Nomad agent...\n"
        "==> Nomad agent configuration:\n\n"
    )
    started = text.index("==> Nomad agent started! Log data will stream in below:\n\n    ")
    assert started < text.index("nomad: early") < text.index("nomad: late")
    assert errors.getvalue() == ""


def test_json_output_has_no_decoration() -> None:
    out, errors = io.StringIO(), io.StringIO()
    console = Console(out, errors, as_json=True)
    console.announce_start(dev_config())
    console.announce_started(dev_config(), None)
    AgentLog(Level.INFO, console.log).write(Level.INFO, "nomad", "hello")
    assert [json.loads(line)["@message"] for line in out.getvalue().splitlines()] == ["hello"]


async def test_stalled_reader_drops_lines_without_blocking() -> None:
    """Simulates a pager, or a terminal paused with Ctrl-S."""
    reader, writer = os.pipe()
    with open(reader, "rb", buffering=0) as reading, open(writer, "w") as writing:  # noqa: ASYNC230
        console = Console(writing, io.StringIO(), as_json=True)
        log = AgentLog(Level.INFO, console.log)
        console.release()
        with trio.fail_after(30):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(console.out.serve)
                for number in range(HELD_BYTES_MAX // 100):
                    log.write(Level.INFO, "nomad", "x" * 100, number=number)
                received = await read_some(reading, HELD_BYTES_MAX)
                log.write(Level.INFO, "nomad", "last")
                while b'"last"' not in received:
                    received += await read_some(reading, 1)
                nursery.cancel_scope.cancel()
    lines = [json.loads(line) for line in received.splitlines()]
    numbers = [line["number"] for line in lines[:-2]]
    assert numbers == list(range(len(numbers)))
    assert lines[-2]["count"] == HELD_BYTES_MAX // 100 - len(numbers)


async def read_some(reading: io.FileIO, wanted: int) -> bytes:
    """Read at least the given number of bytes from a pipe."""
    received = b""
    while len(received) < wanted:
        await trio.lowlevel.wait_readable(reading)
        received += reading.read(65_536) or b""
    return received


def test_configuration_block_aligns_colons() -> None:
    block = configuration_block(dev_config(), None).splitlines()
    assert len({line.index(":") for line in block}) == 1
    assert "       Advertise Addrs: HTTP: 127.0.0.1:4646; RPC: 127.0.0.1:4647;" in block[0]
    assert "                Client: true" in block
