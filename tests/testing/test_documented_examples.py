"""The examples of the fixture in docs/how-to, run as a user would run them."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

GUIDES = Path(__file__).parents[2] / "docs" / "how-to"
PRELUDE = """
import httpx, pytest

class MyTool:
    def __init__(self, client, clock):
        self.client, self.clock, self.since, self.has_paged = client, clock, None, False

    def poll(self):
        if self.client.get("/v1/agent/members").text.count('"alive"') < 3:
            self.since = self.since or self.clock()
            self.has_paged = self.clock() - self.since > 20
"""


@pytest.mark.live
@pytest.mark.long
@pytest.mark.real_clock
@pytest.mark.parametrize(
    ("page", "first", "end", "tests"),
    [
        ("testing.md", "# Test my", "## The fixture", 3),
        ("testing.md", "## Get Nomad's", "## Cluster options", 1),
        ("testing.md", "## Client nodes, ACLs and jobs", "## On trio", 4),
        ("simulated-api.md", "## In a script", "## Differences", 1),
    ],
)
def test_examples_pass(tmp_path, page, first, end, tests):
    section = (GUIDES / page).read_text().partition(first)[2].partition(end)[0]
    examples = re.findall(r"(?s)```python(.*?)```", section)
    (tmp_path / "test_tool.py").write_text("".join([PRELUDE, *examples]))
    (tmp_path / "conftest.py").write_text('pytest_plugins = ["swimnomad.testing.plugin"]\n')
    command = [sys.executable, "-m", "pytest", "-q", "--disable-plugin-autoload"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=150)
    assert f"{tests} passed" in done.stdout, done.stdout + done.stderr
