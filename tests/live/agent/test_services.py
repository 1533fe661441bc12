"""Agent services used by the facade: log monitors, host data and concurrent calls."""

import os
from functools import partial

import pytest
import trio
import trio.testing

from swimnomad.errors import UsageError
from swimnomad.live.agent.services import LiveServices, StopSwitch
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.nomad.interfaces.host import SKIPPED_FILE_SYSTEMS, describe_host
from swimnomad.nomad.requests.monitor import LINES_MAX


def services_with(log: AgentLog) -> LiveServices:
    return LiveServices(None, None, StopSwitch(), log=log)


async def test_monitor_receives_lines_at_its_own_level() -> None:
    """monitor-26"""
    printed: list[str] = []
    log = AgentLog(Level.WARN, lambda line: printed.append(line.message))
    with services_with(log).log_lines("debug", as_json=False) as lines:
        log.write(Level.TRACE, "nomad", "too fine")
        log.write(Level.DEBUG, "nomad", "fine", key="value")
        line = await lines.next_text(1, trio.current_time())
        assert line is not None
        assert line.endswith(b"[DEBUG] nomad: fine: key=value\n")
        log.write(Level.ERROR, "nomad", "coarse")
        assert (await lines.next_text(1, trio.current_time())).endswith(b"nomad: coarse\n")
    assert printed == ["coarse"]


async def test_monitor_supports_json_lines() -> None:
    """monitor-9"""
    log = AgentLog()
    with services_with(log).log_lines("info", as_json=True) as lines:
        log.write(Level.INFO, "nomad", "hello", count=2)
        line = await lines.next_text(1, trio.current_time())
    for part in (b'"@level":"info"', b'"@message":"hello"', b'"@module":"nomad"', b'"count":2'):
        assert part in line


async def test_waiting_for_a_log_line_times_out(autojump_clock: trio.testing.MockClock) -> None:
    log = AgentLog()
    with services_with(log).log_lines("info", as_json=False) as lines:
        assert await lines.next_text(1, trio.current_time() + 5.0) == b""
        async with trio.open_nursery() as nursery:

            async def write_later() -> None:
                await trio.sleep(1.0)
                log.write(Level.INFO, "nomad", "late")

            nursery.start_soon(write_later)
            assert await lines.next_text(1, trio.current_time() + 5.0)
            assert trio.current_time() < 7.0


async def test_monitor_waits_until_enough_data_is_buffered(
    autojump_clock: trio.testing.MockClock,
) -> None:
    log = AgentLog()
    with services_with(log).log_lines("info", as_json=False) as lines:
        async with trio.open_nursery() as nursery:

            async def write_slowly() -> None:
                for number in range(10):
                    await trio.sleep(0.1)
                    log.write(Level.INFO, "nomad", f"line {number}")

            nursery.start_soon(write_slowly)
            begin = trio.current_time()
            assert (await lines.next_text(120, begin + 5.0)).endswith(b"line 2\n")
            assert trio.current_time() - begin == pytest.approx(0.3)
            assert (await lines.next_text(10_000, begin + 0.55)).endswith(b"line 4\n")
            assert trio.current_time() - begin == pytest.approx(0.55)


async def test_slow_monitor_is_notified_of_dropped_lines() -> None:
    """monitor-24"""
    log = AgentLog()
    with services_with(log).log_lines("info", as_json=False) as lines:
        lines.report_lost()
        for number in range(LINES_MAX + 10):
            log.write(Level.INFO, "nomad", f"line {number}")
        lines.report_lost()
        heard = [await lines.next_text(1, trio.current_time()) for _ in range(LINES_MAX)]
        assert await lines.next_text(1, trio.current_time()) == b""
        # Queueing the warning evicted another line, so 11 were dropped.
        assert heard[-1] == b"[WARN] Monitor dropped 11 logs during monitor request\n"
        assert heard[0].endswith(b"line 1\n")
        log.write(Level.INFO, "nomad", "again")
        lines.report_lost()
        assert (await lines.next_text(1, trio.current_time())).endswith(b"again\n")


async def test_closed_monitor_is_unsubscribed() -> None:
    log = AgentLog()
    with services_with(log).log_lines("info", as_json=False) as lines:
        pass
    log.write(Level.INFO, "nomad", "nobody hears this")
    assert await lines.next_text(1, trio.current_time()) == b""


async def test_host_data_describes_this_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SWIMNOMAD_TEST_TOKEN", "s3cret")
    facts = await services_with(AgentLog()).host_facts()
    assert facts.uname[1] == os.uname().nodename
    assert ("127.0.0.1", 8) in facts.interfaces
    assert facts.hosts
    assert facts.resolv_conf
    disks = {disk.path: disk for disk in facts.file_systems}
    assert not {"/proc", "/sys"} & set(disks)
    assert all(disk.total_bytes >= disk.available_bytes >= 0 for disk in disks.values())
    shown = describe_host(facts)
    assert shown.environment["SWIMNOMAD_TEST_TOKEN"] == "<redacted>"
    assert shown.environment["PATH"] == os.environ["PATH"]
    assert len(shown.network) == len(facts.interfaces)
    assert "tmpfs" in SKIPPED_FILE_SYSTEMS


def test_command_line_matches_this_process() -> None:
    assert "python" in services_with(AgentLog()).command_line()[0]


async def test_calls_run_concurrently(autojump_clock: trio.testing.MockClock) -> None:
    async def answer(number: int) -> int:
        await trio.sleep(10.0 - number)
        return number

    before = trio.current_time()
    calls = [partial(answer, number) for number in range(5)]
    assert await services_with(AgentLog()).all_of(calls) == [0, 1, 2, 3, 4]
    assert trio.current_time() - before == 10.0


async def test_failed_concurrent_call_raises_unwrapped_error() -> None:
    async def fail() -> None:
        await trio.lowlevel.checkpoint()
        raise UsageError("no")

    with pytest.raises(UsageError, match="no"):
        await services_with(AgentLog()).all_of([fail])
