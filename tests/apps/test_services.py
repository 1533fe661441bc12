"""Third-party servers and clients see each fault in the same way on `sim` and on `hosts`."""

import json
import sys

import pytest

from swimnomad.scenario.run import run_file
from tests.apps import services
from tests.apps.hash_seeds import run_with_hash_seed
from tests.apps.support import HOSTS

FAULTS = {
    "kill": ({"kill": "server"}, None),
    "pause": ({"pause": "server"}, {"resume": "server"}),
    "partition": ({"partition": {"side": "server"}}, {"heal": {}}),
}


def server_is(status):
    return {"status": {"of": "server", "as": status, "seen-by": "client"}}


def write_scenario(directory, backend, library, fault, pem):
    if backend == "sim":
        (directory / "case.py").write_text(
            f"from tests.apps.services import Services\nmain = Services{library, fault, pem}"
        )
        cluster = {"app": "case:main", "app-members": "case:main.members", "app-loop": library}
    else:
        command = [sys.executable, services.__file__, "{name}", library, fault, pem, "{peer}"]
        log = {"alive": r"(\w+) is up", "failed": r"(\w+) is down"}
        cluster = {"program": {"command": command, "members": {"log": log}}}
    inject, undo = FAULTS[fault]
    steps = [{"after": server_is("alive"), "timeout": "3m", **inject}]
    if undo:
        steps.append({"after": server_is("failed"), "timeout": "3m", **undo})
    steps[-1]["id"] = "last"
    scenario = {
        "cluster": {"nodes": ["server", "client"], **cluster},
        "steps": steps,
        "expect": [{**server_is("alive" if undo else "failed"), "within": "3m", "of": "last"}],
    }
    path = directory / f"{fault}.yaml"
    path.write_text(json.dumps(scenario))
    return path


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("backend", ["sim", HOSTS])
def test_clients_see_the_symptoms_of_the_fault(tmp_path, backend, library, fault, pem):
    path = write_scenario(tmp_path, backend, library, fault, pem)
    result = run_file(path, on=backend, allow_commands=True)
    assert result.passed, (result.checks, result.app_errors)


def test_result_does_not_depend_on_the_hash_seed(tmp_path, library, pem):
    path = write_scenario(tmp_path, "sim", library, "partition", pem)
    arguments = str(path), "--allow-commands", "--set", "network.loss=2%"
    first, second = (
        run_with_hash_seed(seed, *arguments, "--logs", tmp_path / seed, may_restart=False)
        for seed in "12"
    )
    # OpenSSL's own randomness can change the length of each session ticket by one block.
    assert first.pop("app_bytes") == pytest.approx(second.pop("app_bytes"), abs=256)
    assert first == second
    assert first["passed"]
    # The log has the exact times of replies.
    assert (tmp_path / "1/client.log").read_text() == (tmp_path / "2/client.log").read_text()
