"""Built-in scenarios with `--attach` on `docker-compose.yml`.

`leader-killed` allows 5 s for an election during writes, which agents that wait for a CPU exceed.
So this file belongs to `make test-containers`: `make test-attach` runs four clusters at once.
"""

import subprocess
import sys

import pytest

from tests.containers.containers_support import docker
from tests.containers.projects import our_cluster

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]


def test_built_in_scenarios_leave_our_compose_file_as_it_was(tmp_path):
    with our_cluster(tmp_path) as project:
        before = project.state()
        for name in ("leader-killed", "kill-one", "drill"):
            output = project.run("run", name, "--report", "out")
            assert "5 nodes running swimnomad (s1, s2, s3, s4 and s5)" in output
        assert project.state() == before
        assert project.helpers() == []
        assert project.fetch("s1", "http://127.0.0.1:4646/v1/acl/tokens") == []
        assert (tmp_path / "out" / "report.html").exists()
        assert "EventMemberFailed" in (tmp_path / "out" / "agents" / "s2.log").read_text()
        inside = docker("exec", project.containers()["s1-1"]["Id"], "swimnomad", "probe", "s2")
        assert "Assumed port 4648" in inside
        assert "No findings" in inside
        (tmp_path / "all.log").write_text(project.compose("logs"))
        command = [sys.executable, "-m", "swimnomad", "diagnose", tmp_path / "all.log"]
        diagnosis = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        assert "from 7 nodes (c1, c2, s1.global," in diagnosis
