"""Expiry warnings for an agent's own certificates."""

from datetime import datetime, timedelta
from pathlib import Path

import msgspec
import pytest
import trio
from trio.testing import MockClock

from swimnomad.live.agent.certificate_watch import EXPIRED_INTERVAL, SOON_INTERVAL, CertificateWatch
from swimnomad.live.logs.log import AgentLog, Level, LogLine, text_form
from swimnomad.live.tls.authority import Validity
from swimnomad.live.tls.contexts import AgentTls
from swimnomad.nomad.config.agent import AgentConfig
from tests.live.live_support import until
from tests.live.rpc_clusters import logged_agent, server_config
from tests.live.tls.pki import EXPIRED, NOW, Pki

DAY = timedelta(days=1)


class Watched:
    """An agent's TLS configuration and its log lines, with a clock that the test controls."""

    def __init__(self, config: AgentConfig) -> None:
        self.at = NOW
        self.tls = AgentTls(config)
        self._lines: list[LogLine] = []
        log = AgentLog(Level.INFO, self._lines.append)
        self.watch = CertificateWatch(self.tls, log.write, lambda: self.at.timestamp())

    def new_lines(self) -> list[str]:
        """Return the lines logged since the last call."""
        lines = [text_form(line).partition(" ")[2] for line in self._lines]
        self._lines.clear()
        return lines


def text_of(time: datetime) -> str:
    return f'"{time:%Y-%m-%d %H:%M:%S} UTC"'


def test_certificate_warnings_are_logged_before_and_after_expiry(tmp_path: Path) -> None:
    pki = Pki(tmp_path)
    files = pki.issue(validity=Validity(NOW - 10 * DAY, NOW + 10 * DAY))
    agent = Watched(pki.config(files))
    end = agent.tls.own[0].not_after
    agent.watch.look()
    assert agent.new_lines() == []
    agent.at = end - 0.9 * DAY  # 5% of its lifetime is one day
    agent.watch.look()
    agent.watch.look()
    place = f"file={files.certificate}"
    soon = f"[WARN]  agent: TLS certificate will expire soon: {place} expires={text_of(end)}"
    assert agent.new_lines() == [soon]
    agent.at = end
    agent.watch.look()
    expired = f"[WARN]  agent: TLS certificate has expired: {place} expired={text_of(end)}"
    assert agent.new_lines() == [expired]
    agent.at += timedelta(seconds=EXPIRED_INTERVAL)
    agent.watch.look()
    assert agent.new_lines() == [expired]


def test_ca_expiry_is_logged(tmp_path: Path) -> None:
    pki = Pki(tmp_path)
    agent = Watched(pki.config(pki.issue(validity=Validity(NOW - DAY, NOW + 100 * DAY))))
    # A certificate cannot outlive its CA, so both expire after 30 days.
    agent.at = NOW + 29 * DAY
    agent.watch.look()
    assert [line.partition("file=")[2].partition(" ")[0] for line in agent.new_lines()] == [
        str(tmp_path / "server-global.pem"),
        pki.ca,
    ]


def test_reloaded_certificate_is_checked_immediately(tmp_path: Path) -> None:
    pki = Pki(tmp_path)
    agent = Watched(AgentConfig())
    agent.watch.look()
    assert agent.new_lines() == []
    early = pki.config(pki.issue(validity=Validity(NOW + DAY, NOW + 3 * DAY), name="early"))
    agent.tls.reload(early)
    (line,) = agent.new_lines()
    assert "TLS certificate is not valid yet: " in line
    assert line.endswith(f"valid_from={text_of(agent.tls.own[0].not_before)}")
    agent.tls.reload(pki.config(pki.issue(name="good")))
    agent.tls.reload(AgentConfig())
    assert agent.new_lines() == []


async def test_expiry_is_checked_periodically(tmp_path: Path, autojump_clock: MockClock) -> None:
    pki = Pki(tmp_path)
    agent = Watched(pki.config(pki.issue(validity=Validity(NOW - 99 * DAY, NOW + DAY))))
    begin = trio.current_time()
    agent.watch = CertificateWatch(
        agent.tls,
        AgentLog(Level.INFO, agent._lines.append).write,
        lambda: (NOW + timedelta(seconds=trio.current_time() - begin)).timestamp(),
    )
    with trio.move_on_after(SOON_INTERVAL + 2.5 * EXPIRED_INTERVAL):
        await agent.watch.run()
    texts = [line.partition(": ")[2].partition(":")[0] for line in agent.new_lines()]
    assert texts == ["TLS certificate will expire soon", *["TLS certificate has expired"] * 3]


@pytest.mark.live
async def test_agent_warns_of_expiry_at_startup_and_after_reload(tmp_path: Path) -> None:
    pki = Pki(tmp_path)
    agents = pki.config(pki.issue(validity=EXPIRED, name="old")).tls
    config = server_config("s1", tls=agents)
    with trio.fail_after(20.0):
        async with logged_agent(config) as one:

            def warnings() -> list[str]:
                return [line for line in one.texts("agent") if "TLS certificate" in line]

            await until(lambda: len(warnings()) == 1)
            good = pki.config(pki.issue(name="good")).tls
            one.agent.reload(msgspec.structs.replace(config, tls=good))
            late = pki.config(pki.issue(validity=EXPIRED, name="late")).tls
            one.agent.reload(msgspec.structs.replace(config, tls=late))
            assert [line.partition(" expired=")[0] for line in warnings()] == [
                f"agent: TLS certificate has expired: file={tmp_path / name}"
                for name in ("old.pem", "late.pem")
            ]
