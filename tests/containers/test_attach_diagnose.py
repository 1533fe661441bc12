"""`diagnose --attach` after a drill."""

import json

import pytest

from tests.containers.projects import NO_ROUTE_OUT, project_up

pytestmark = [
    pytest.mark.containers,
    pytest.mark.needs("engine"),
    pytest.mark.needs("prometheus-alertmanager"),
]
FLAGS = "--config.file=/etc/alertmanager/alertmanager.yml --storage.path=/tmp --log.level=debug"


def test_alertmanager_pair_shows_the_injected_faults_under_service_names(tmp_path):
    services = {
        name: {"image": "${ALERTMANAGER_IMAGE}", "command": f"{FLAGS} --cluster.peer={peer}:9094"}
        for name, peer in (("am1", "am2"), ("am2", "am1"))
    }
    with project_up(tmp_path, text=f"services: {json.dumps(services)}\n{NO_ROUTE_OUT}") as project:
        project.wait_until_healthy(2)
        project.run("run", "drill")
        output = project.run("diagnose", "--json", "diagnosis.json")
    diagnosis = json.loads((tmp_path / "diagnosis.json").read_text())
    causes = sorted(finding["cause"] for finding in diagnosis["findings"])
    assert causes == ["crash", "partition", "pause"], output
    assert output.count("Injected by swimnomad") == 3, output
    assert {log["node"] for log in diagnosis["logs"]} == {"am1", "am2"}
