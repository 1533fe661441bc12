"""Real programs start with the rendered settings, and have the defaults that we define.

Each program runs in its own network and PID namespaces, with loopback only.
"""

import json
import re
import subprocess

import pytest

from swimnomad.base.durations import parse_duration
from swimnomad.live.hosts.isolation import sandboxed
from swimnomad.products.catalog import product_named

pytestmark = [pytest.mark.live, pytest.mark.needs("namespaces", "ip")]

CONSUL, WAN = product_named("consul"), product_named("consul-wan")
ALERTMANAGER, SERF = product_named("alertmanager"), product_named("serf")
GET = "curl -fsS --noproxy 127.0.0.1 http://127.0.0.1:"


def query(directory, program, client):
    """Start a program; return the first successful `client` output and the program's log."""
    script = f"""
        ip link set lo up
        {program} >log 2>&1 &
        until {client} >answer; do kill -0 $! || exit 1; sleep 0.05; done
    """
    done = subprocess.run(
        sandboxed("sh", "-c", script),
        cwd=directory,
        env={"CHECKPOINT_DISABLE": "1"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    log = (directory / "log").read_text()
    assert done.returncode == 0, log + done.stderr
    return (directory / "answer").read_text(), log


def changed(product, step):
    """Return a non-default value for each product setting."""
    defaults = product.values()
    return {name: defaults[name] + step for name in numeric(product)}


def numeric(product):
    return [name for name in product.settings if not isinstance(product.values()[name], bool)]


def consul_config(directory, config):
    """Return the configuration that a Consul server reports."""
    (directory / "gossip.hcl").write_text(f"disable_update_check = true\n{config}")
    program = "consul agent -server -bind=127.0.0.1 -node=a -data-dir=data -config-file=gossip.hcl"
    answer, _ = query(directory, program, f"{GET}8500/v1/agent/self")
    return json.loads(answer)["DebugConfig"]


def consul_settings(directory, config):
    """Return the numeric settings of both pools as a Consul server reports them."""
    shown = consul_config(directory, config)

    def value(pool, name):
        field = name.title().replace("_", "")
        found = shown[f"{field}{pool}" if name == "reconnect_timeout" else f"Gossip{pool}{field}"]
        return parse_duration(found) if isinstance(found, str) else found

    return [{name: value(pool, name) for name in numeric(CONSUL)} for pool in ("LAN", "WAN")]


@pytest.mark.needs("consul", "curl")
def test_consul_applies_settings_for_both_pools(tmp_path):
    lan, wan = changed(CONSUL, 1), changed(WAN, 2)
    assert consul_settings(tmp_path, CONSUL.render(lan) + WAN.render(wan)) == [lan, wan]


@pytest.mark.needs("consul", "curl")
def test_consul_defaults_match_ours(tmp_path):
    # Consul shows an unset reconnect timeout as 0.
    expected = [{**changed(pool, 0), "reconnect_timeout": 0} for pool in (CONSUL, WAN)]
    assert consul_settings(tmp_path, "") == expected


@pytest.mark.needs("consul", "curl")
@pytest.mark.parametrize(
    "settings",
    [{}, {"raft_multiplier": 2, "cleanup_dead_servers": False, "verify_incoming": False}],
)
def test_consul_raft_and_encryption_settings_match_ours(tmp_path, settings):
    shown, values = consul_config(tmp_path, CONSUL.render(settings)), CONSUL.values(settings)
    assert parse_duration(shown["ConsulRaftHeartbeatTimeout"]) == values["raft_multiplier"]
    assert shown["AutopilotCleanupDeadServers"] == values["cleanup_dead_servers"]
    assert shown["EncryptVerifyIncoming"] == values["verify_incoming"]


@pytest.mark.needs("prometheus-alertmanager", "curl")
def test_alertmanager_runs_with_rendered_flags(tmp_path):
    (tmp_path / "alerts.yml").write_text("route: {receiver: a}\nreceivers: [{name: a}]\n")
    (tmp_path / "flags").write_text(ALERTMANAGER.render(changed(ALERTMANAGER, 0.5)))
    program = (
        "prometheus-alertmanager --config.file=alerts.yml --storage.path=data"
        " --web.listen-address=127.0.0.1:9093 --cluster.listen-address=127.0.0.1:9094"
        " $(cat flags)"
    )
    answer, log = query(tmp_path, program, f"{GET}9093/api/v2/status")
    assert [peer["address"] for peer in json.loads(answer)["cluster"]["peers"]] == [
        "127.0.0.1:9094"
    ]
    # The only observable setting: Alertmanager checks its peers every ten gossip intervals.
    assert re.search(r'Waiting for gossip to settle\.\.\.".* interval=7s', log)


@pytest.mark.needs("prometheus-alertmanager")
def test_alertmanager_defaults_match_ours(tmp_path):
    text, _ = query(tmp_path, "true", "(prometheus-alertmanager --help 2>&1)")
    shown = dict(re.findall(r"--cluster\.([\w-]+)=(\d\w+)", text))
    defaults = {name: parse_duration(shown[own]) for name, own in ALERTMANAGER.settings.items()}
    assert defaults == changed(ALERTMANAGER, 0)


@pytest.mark.needs("serf")
def test_serf_agent_runs_with_rendered_settings(tmp_path):
    (tmp_path / "serf.json").write_text(SERF.render(changed(SERF, 1), "wan"))
    program = "serf agent -node=a -bind=127.0.0.1 -config-file=serf.json"
    members, log = query(tmp_path, program, "serf members -rpc-addr=127.0.0.1:7373")
    assert "alive" in members
    assert "Profile: wan" in log
