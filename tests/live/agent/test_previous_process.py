"""A restarted server waits for its previous process to exit."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import trio

from swimnomad.live.agent.agent import open_agent
from swimnomad.live.agent.previous_process import previous_process_ended
from swimnomad.live.logs.log import AgentLog, Level, LogLine, text_form
from swimnomad.live.storage.raft_directory import raft_directory
from tests.live.agent.test_raft_agents import expecting, known_leader
from tests.live.live_support import until
from tests.live.raft_clusters import PATIENCE

HOLD = """
import sys
from pathlib import Path
from swimnomad.live.storage.raft_directory import DiskStore
store = DiskStore(Path(sys.argv[1]))
print("open", flush=True)
sys.stdin.read()
"""


@pytest.fixture
def before(tmp_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Start a process that has s1's Raft log open."""
    command = [sys.executable, "-c", HOLD, str(raft_directory(str(tmp_path / "s1")))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"open\n"
        yield process
        process.kill()


@pytest.mark.live
async def test_restart_waits_for_previous_process(
    tmp_path: Path, before: subprocess.Popen[bytes]
) -> None:
    told: list[str] = []

    def note(line: LogLine) -> None:
        if "another process is using the data directory" in line.message:
            told.append(text_form(line))
            before.kill()

    config = expecting(1, "s1", tmp_path)
    with trio.fail_after(PATIENCE):
        await previous_process_ended(config, lambda *_, **__: None, patience=0.01)
        assert before.poll() is None
        async with open_agent(config, AgentLog(Level.WARN, note)) as agent:
            await until(lambda: known_leader([agent]) is not None)
    (text,) = told
    assert f"process={before.pid}" in text
