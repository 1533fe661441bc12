"""The hosts backend, run as an unprivileged user."""

import json
import subprocess
import sys

import psutil
import pytest

from swimnomad.errors import UsageError
from swimnomad.live.hosts import cpu_groups, packet_forwarder
from swimnomad.live.runtime.processes import mark_of
from swimnomad.scenario.backends.hosts.backend import check_requirements
from swimnomad.scenario.files.loader import load_text
from tests.live.hosts.ordinary_user import ordinary_user
from tests.live.hosts.test_hosts_network import wait_until

needs_hosts = pytest.mark.needs("namespaces", "ip", "nft")
PARTITION = """
cluster: {nodes: 3, profile: local}
steps:
  - {at: 0s, partition: node-3, id: cut}
expect:
  - {detected: , within: 60s, of: cut}
"""
START_DAEMONS = """
import subprocess
from swimnomad.live.hosts.isolation import isolated
subprocess.Popen(isolated("tests.live.hosts.daemon_sandbox"), stdin=subprocess.PIPE).wait()
"""


@pytest.fixture
def user():
    with ordinary_user() as found:
        yield found


@pytest.mark.live
@needs_hosts
def test_partition_is_detected(user):
    (user.home / "cut.yaml").write_text(PARTITION)
    command = user.python("-m", "swimnomad", "run", "cut.yaml", "--on", "hosts")
    done = subprocess.run(command, capture_output=True, text=True, timeout=180)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "passed: cut on hosts" in done.stdout
    assert not list(user.home.glob("swimnomad-*"))


@pytest.mark.live
@needs_hosts
def test_daemons_receive_host_signals_and_exit_when_command_is_killed(user):
    with subprocess.Popen(user.python("-c", START_DAEMONS), stdout=subprocess.PIPE) as command:
        try:
            found = json.loads(command.stdout.readline())
            started = psutil.Process(command.pid).children(recursive=True)
            assert "sleep" in {process.name() for process in started}
            assert 0 not in {process.uids().effective for process in started}
        finally:
            command.kill()
    assert found == {
        "route out": False,
        "devices": ["lo", "wire0", "wire1"],
        "SIGSTOP": ["stopped", "stopped"],
        "SIGCONT": ["sleeping", "sleeping"],
        "SIGKILL": [],
        "other host": ["sleeping", "sleeping"],
    }
    # The namespaces are freed once these processes and their private mounts are gone.
    wait_until(lambda: not any(mark_of(process.pid) for process in started))


@pytest.mark.live
@needs_hosts
def test_disabled_user_namespaces_produce_one_actionable_error():
    # The limit is set in a new user namespace, so the host is not affected.
    script = 'echo 0 >/proc/sys/user/max_user_namespaces && exec setpriv --bounding-set=-all "$@"'
    command = ["unshare", "--map-root-user", "sh", "-c", script, "sh", sys.executable]
    command += ["-m", "swimnomad", "run", "kill-one", "--on", "hosts"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    assert "sudo sysctl user.max_user_namespaces=10000" in done.stderr


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("steps: [{at: 1s, latency: 50ms}]", 'the step "latency" needs a TUN device.*modprobe'),
        ("steps: [{at: 1s, loss: {rate: 5%, burst: 3}}]", 'the step "loss" needs a TUN'),
        ("steps: [{at: 1s, stall: {for: 1s, packets: late}}]", 'the step "stall" needs a TUN'),
        ("steps: [{at: 1s, repeat: {times: 2, steps: [duplicate: 5%]}}]", '"duplicate" needs'),
        ("network: {latency: 5ms}", 'the "network" section needs a TUN'),
        ("network: {stalls: [{every: 9s, for: 1s, packets: late}]}", '"network" section needs'),
        ("steps: [{at: 1s, starve: {target: node-1, cpu: 5%}}]", '"starve" needs a cgroup'),
        ("network: {loss: 5%}\nsteps: [{at: 1s, loss: 5%}, {at: 2s, stall: 1s}]", None),
        ("steps: [{at: 1s, partition: node-1}, {at: 2s, block: {transport: udp}}]", None),
    ],
)
def test_tun_device_and_cgroup_are_required_only_for_some_faults(
    text, error, tmp_path, monkeypatch
):
    monkeypatch.setattr(packet_forwarder, "TUN", str(tmp_path / "missing"))
    monkeypatch.setattr(cpu_groups, "_parent", lambda _: tmp_path / "missing")
    scenario = load_text(f"{text}\nexpect: [converged: ]", "hosts")
    if error is None:
        check_requirements(scenario)
    else:
        with pytest.raises(UsageError, match=error):
            check_requirements(scenario)
