"""One Python script, and one file, on the shipped Compose cluster and on real Consul."""

import pytest

from tests.containers.containers_support import ROOT
from tests.containers.projects import our_cluster, project_up
from tests.scenario.files.test_role_names import TRANSITIONS
from tests.scripting.test_cluster import assert_failover, run_script

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]


def test_simulated_copy_of_the_shipped_cluster(tmp_path):
    with our_cluster(tmp_path) as project:
        for scenario in ("kill-one", project.scenario(TRANSITIONS)):
            output = project.run("run", scenario, option="--like")
            assert "no leader was elected" not in output.lower()
            assert "s3 remained the leader" not in output


@pytest.mark.needs("consul")
def test_script_passes_on_the_consul_example(tmp_path):
    with project_up(tmp_path, ROOT / "examples/consul/compose.yaml") as project:
        project.wait_until_healthy(5, has_leader=True)
        output = run_script(tmp_path, "--attach", project.name, env=project.environment)
        assert_failover(output)
