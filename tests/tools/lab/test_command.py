"""The `swimnomad lab` command: serving the page, usage errors and Ctrl-C."""

import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import httpx
import pytest

from swimnomad.cli import main
from tests.clusters.fake_apis import consul_cluster, serving

pytestmark = pytest.mark.live
COMMAND = (sys.executable, "-m", "swimnomad", "lab", "--no-open", "--port")


@contextmanager
def running_lab(*flags: str) -> Iterator[httpx.Client]:
    """Start a lab and yield a client; assert that SIGINT stops the lab cleanly."""
    with subprocess.Popen([*COMMAND, "0", *flags], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            match = re.search(r"(http://\S+)/\?token=(\S+)", process.stdout.readline())
            assert match is not None
            with httpx.Client(base_url=match[1], headers={"x-lab-token": match[2]}) as client:
                yield client
        finally:
            process.send_signal(signal.SIGINT)
            assert process.wait(30) == 0


def until(condition: Callable[[], object], seconds: float = 60.0) -> None:
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.1)


@pytest.mark.real_clock
def test_lab_serves_page_and_event_stream(capsys: pytest.CaptureFixture[str]) -> None:
    with running_lab("kill-one") as client:
        assert "<h1>Gossip lab</h1>" in client.get("/").text
        with client.stream("GET", "/api/events") as answer:
            line = next(answer.iter_lines())
        assert line.startswith('data: {"type":"begin"')
        port = str(client.base_url.port)
        assert main(["lab", "--no-open", "--port", port]) == 2
        assert f"127.0.0.1:{port}: address already in use" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        (("README.md",), "README.md:"),
        (("no-such-file",), "no-such-file: No such file"),
        (("kill-one", "-n", "7"), "cannot be combined with a scenario"),
        (("--on", "live", "-n", "1000"), "expected 1 to 250 nodes, got 1000"),
        (("-n", "10001"), "expected 1 to 10000 nodes"),
        (("--bind", "example"), "'example' is not an IP address"),
    ],
)
def test_invalid_arguments_exit_with_2(
    flags: tuple[str, ...], words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["lab", "--no-open", "--port", "0", *flags]) == 2
    assert words in capsys.readouterr().err


@pytest.mark.long
@pytest.mark.real_clock
def test_killed_live_agent_is_marked_failed() -> None:
    with running_lab("--on", "live", "-n", "3") as client:
        until(lambda: client.get("/api/node/node-1").status_code == 200)
        answer = client.post("/api/do", json={"step": {"kill": "node-3"}})
        assert answer.json() == {"text": "kill node-3"}
        until(lambda: '"name":"node-3","status":"failed"' in client.get("/api/node/node-1").text)
        answer = client.post("/api/pause", json={"paused": True})
        assert answer.status_code == 400
        assert "not available with real agents" in answer.json()["error"]


@pytest.mark.real_clock
def test_rollout_runs_on_a_cluster_that_was_read() -> None:
    with serving(consul_cluster()) as apis, running_lab("rollout", "--like", apis.url("n1")) as lab:
        lab.post("/api/pause", json={"paused": False}).raise_for_status()
        with lab.stream("GET", "/api/events", timeout=60) as answer:
            lines = answer.iter_lines()
            until(lambda: "kill n1" in next(lines), 120)
