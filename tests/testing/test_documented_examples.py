"""The examples in docs/how-to/testing.md, run as a user would run them."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

PAGE = Path(__file__).parents[2] / "docs" / "how-to" / "testing.md"


@pytest.mark.live
@pytest.mark.long
@pytest.mark.needs("time")
def test_client_node_acl_and_job_examples_pass(tmp_path):
    section = PAGE.read_text().partition("## Client nodes, ACLs and jobs")[2]
    (tmp_path / "test_tool.py").write_text(section.partition("```python")[2].partition("```")[0])
    (tmp_path / "conftest.py").write_text('pytest_plugins = ["swimnomad.testing.plugin"]\n')
    command = [sys.executable, "-m", "pytest", "-q", "--disable-plugin-autoload"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=150)
    assert "4 passed" in done.stdout, done.stdout + done.stderr
