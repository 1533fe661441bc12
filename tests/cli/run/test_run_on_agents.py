"""`swimnomad run` on real agents: progress output and saved files."""

import json
import os
import pty
import re
from pathlib import Path

import pytest

from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import ErrorLine, LifeLine, MeetsLine, SentLine
from tests.cli.cli_support import CommandLine
from tests.cli.test_end_to_end import Machine

RESTARTS = """\
cluster: {nodes: 3, profile: local, scale: 0.2}
steps:
  - after: converged
    timeout: 60s
    kill: node-3
  - after: 1s
    restart: node-3
    id: back
expect:
  - converged:
    within: bound
    of: back
"""


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


@pytest.mark.live
@pytest.mark.parametrize(
    "backend",
    ["live", pytest.param("hosts", marks=pytest.mark.needs("namespaces", "ip", "nft"))],
)
@pytest.mark.real_clock
def test_live_run_shows_its_steps_and_keeps_agent_files(
    swimnomad: CommandLine, tmp_path: Path, backend: str
) -> None:
    machine, file, folder = Machine(tmp_path), tmp_path / "restarts.yaml", tmp_path / "report"
    file.write_text(RESTARTS)
    shown, screen = pty.openpty()
    words = ("run", str(file), "--on", backend, "--report", str(folder))
    with machine.running(*words, stderr=screen) as process:
        os.close(screen)
        text = read_all(shown)
        out, _ = process.communicate()
    assert process.returncode == 0, out + text
    assert machine.agents() == []
    told = [text.find(words) for words in ("starting 3 nodes", "step 2 (restart) runs in")]
    assert -1 < told[0] < told[1]
    assert not re.search(r"starting|step \d", out)  # Progress goes only to the terminal.

    names = [path.name for path in (folder / "agents").glob("node-*")]
    wanted = {f"node-{number}.{kind}" for number in (1, 2, 3) for kind in ("log", "journal")}
    # node-3's first process has a journal only if it wrote something before the kill.
    assert wanted <= set(names) <= wanted | {"node-3.journal-1"}
    log = (folder / "agents" / "node-3.log").read_text()
    assert len(re.findall("agent started", log)) == 2
    member = {"live": "s1.global", "hosts": "node-1.global"}[backend]
    outcome = swimnomad("replay", str(folder / "agents" / "node-1.journal"), "--node", member)
    assert outcome.out.startswith(f"{member}: equal"), outcome
    check_record(folder / "record.jsonl", backend)
    assert (folder / "report.html").exists()
    result = json.loads((folder / "result.json").read_text())
    assert (result["backend"], result["passed"]) == (backend, True)


def check_record(path: Path, backend: str) -> None:
    """A real run produces the same kind of record as a simulated one."""
    record = read_record(path)
    assert record.header.backend == backend
    assert record.ending is not None
    assert record.names == {0: "node-1", 1: "node-2", 2: "node-3"}
    lives = [line.life for line in record.lines if isinstance(line, LifeLine) and line.node == 2]
    assert lives == ["running", "killed", "running"]
    met = {line.observer for line in record.lines if isinstance(line, MeetsLine)}
    assert met == {0, 1, 2}
    sent = [line.kinds for line in record.lines if isinstance(line, SentLine)]
    assert any(kinds.get("ping", (0, 0))[0] > 0 for kinds in sent)
    assert not [line for line in record.lines if isinstance(line, ErrorLine)]


def read_all(terminal: int) -> str:
    """Read a pseudo-terminal's output until the last writer closes it."""
    data = b""
    while True:
        try:
            chunk = os.read(terminal, 4096)
        except OSError:  # Linux reports a closed pseudo-terminal this way.
            break
        if not chunk:
            break
        data += chunk
    os.close(terminal)
    return data.decode()
