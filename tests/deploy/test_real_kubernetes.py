"""The commands and `deploy/kubernetes` on a real Kubernetes, under the shipped Role."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from reproduce.kubernetes.cluster import ROOT
from tests.deploy.kubernetes_trials import RELEASES, REPAIRS, SERVER_PODS
from tests.needs import why_missing

pytestmark = [
    pytest.mark.live,
    pytest.mark.kubernetes,
    pytest.mark.needs("consul", "dskit-node", "ip", "openssl", "curl", "nc"),
]
PROGRAMS = ("kubelet", "kube-apiserver", "kubectl", "etcd", "coredns", "containerd", "helm")
CANNOT_START = 77


@pytest.fixture(scope="module")
def result_of(tmp_path_factory):
    """Run all trials at once, since they mostly wait. Return a function that gives one's result."""
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        pytest.skip(f"Kubernetes needs {', '.join(missing)}; see .ci/kubernetes.sh")
    if os.geteuid() != 0:
        pytest.skip("Kubernetes needs root")
    directory = tmp_path_factory.mktemp("kubernetes")
    if not why_missing("engine"):
        subprocess.run(["docker", "save", "-o", directory / "image.tar", "swimnomad"], check=True)
    command = [sys.executable, "-m", "tests.deploy.kubernetes_trials", directory]
    done = subprocess.run(
        [ROOT / "scripts/with_kubernetes.sh", *command], cwd=ROOT, capture_output=True, text=True
    )
    if done.returncode == CANNOT_START:
        pytest.skip(f"no Kubernetes can start here: {done.stderr}")

    def result_of(name):
        path = directory / f"{name}.json"
        assert path.exists(), done.stderr
        return json.loads(path.read_text())

    return result_of


def test_healthy_consul_is_read_completely(result_of):
    result = result_of("consul")
    state = result["diagnosis"]["state"]
    assert (state["healthy"], state["unread"]) == (True, []), json.dumps(state)
    assert state["clusters"][0]["voters"] == ["consul-0", "consul-1", "consul-2"]
    assert result["status"]["context"] == "test"
    assert [pod["is_ready"] for pod in result["status"]["pods"]] == [True] * 3


def test_faults_are_refused_and_no_pod_is_replaced(result_of):
    result = result_of("consul")
    status, message = result["refusal"]
    assert status != 0
    assert "--like k8s:consul-" in message
    before, after = result["addresses"]
    assert before == after


def test_patch_from_tune_halves_the_predicted_outage(result_of):
    result = result_of("consul")
    (command,) = result["commands"]
    assert "minReadySeconds" in command
    assert 40 < result["outage"] < 100
    assert result["tuned_outage"] < result["outage"] / 2


def test_printed_deletion_returns_only_once_the_old_pods_are_gone(result_of):
    assert result_of("deletion") == [["dskit-1", "dskit-2"], []]


@pytest.mark.parametrize("name", REPAIRS)
def test_printed_commands_repair_the_cluster(result_of, name):
    result = result_of(name)
    assert result["problem"] == "", result["text"]
    assert result["executed"]


@pytest.mark.parametrize("name", RELEASES)
def test_printed_commands_repair_a_helm_release(result_of, name):
    result = result_of(name)
    assert result["problem"] == ""
    assert result["executed"]


@pytest.mark.needs("engine")
def test_shipped_manifests_form_a_healthy_cluster(result_of):
    result = result_of("deployment")
    assert result["diagnosis"]["state"]["healthy"], json.dumps(result["diagnosis"]["state"])
    assert result["prediction"]["passed"]
    assert result["prediction"]["write_outage_s"] < 5


@pytest.mark.needs("engine")
def test_record_follows_pods_across_a_rollout(result_of):
    result = result_of("deployment")
    assert result["lives"] == {name: ["running", "left", "running"] for name in SERVER_PODS}
    assert result["report_status"] == 0
