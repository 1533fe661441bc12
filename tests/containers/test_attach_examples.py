"""`drill` on the programs in `examples/`."""

import json

import pytest

from tests.containers.containers_support import ROOT
from tests.containers.projects import project_up

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]
EXAMPLES = ROOT / "examples"


@pytest.mark.parametrize(
    ("example", "members", "names"),
    [
        pytest.param("dskit", 4, "ingester-1, ingester-2", marks=pytest.mark.needs("dskit-node")),
        pytest.param("consul", 5, "client-1, client-2", marks=pytest.mark.needs("consul")),
        pytest.param(
            "alertmanager", 3, "am-1, am-2", marks=pytest.mark.needs("prometheus-alertmanager")
        ),
    ],
)
def test_drill_passes_on_the_examples(tmp_path, example, members, names):
    with project_up(tmp_path, EXAMPLES / example / "compose.yaml") as project:
        project.wait_until_healthy(members, has_leader=example == "consul")
        before = project.state()
        probed = json.loads(project.run("probe", "--json", "-"))
        assert {one["name"] for one in probed["members"]} >= set(names.split(", "))
        assert not probed["findings"]
        simulated = project.run("run", "drill", option="--like")
        assert f"the Compose project {project.name}" in simulated
        assert "passed: drill on sim" in simulated
        output = project.run("run", "drill")
        assert f"({names}" in output
        assert output.count("PASS") == 6
        assert project.state() == before


def test_own_program_is_attached_with_a_program_file(tmp_path):
    script = EXAMPLES / "heartbeat" / "heartbeat.py"
    services = "".join(
        f"""  {name}:
    image: swimnomad
    healthcheck: {{disable: true}}
    volumes: ["{script}:/heartbeat.py:ro"]
    networks: {{default: {{ipv4_address: 10.213.7.{number}}}}}
    entrypoint: python3 -u /heartbeat.py {name} 10.213.7.{number}:7946 {peers}
"""
        for name, number in {"a": 11, "b": 12, "c": 13}.items()
        for peers in [" ".join(f"10.213.7.{one}:7946" for one in (11, 12, 13) if one != number)]
    )
    network = "{internal: true, ipam: {config: [{subnet: 10.213.7.0/24}]}}"
    with project_up(
        tmp_path, text=f"services:\n{services}networks: {{default: {network}}}"
    ) as project:
        assert "--program FILE" in project.run("run", "drill", status=1)
        output = project.run("run", "drill", "--program", script.with_name("program.yaml"))
        assert output.count("PASS") == 6
