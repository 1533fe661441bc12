"""`force-leave` and `prune` across Consul's datacenters.

Real Consul 1.7.3 answers "No node found with name" for `dc2-1` and for `dc2-1.dc2`, with or without
`-prune`. The flag `-wan` exists from 1.11.0.
"""

import pytest

from swimnomad.errors import UsageError
from tests.scenario.gossip.runs import run

REGIONS = "regions: {dc1: 3, dc2: 3}, start: converged"
OLD = f"product: consul, version: 1.7.3, {REGIONS}"
REMOVALS = [("force-leave", "left"), ("prune", "none")]


def remove(cluster, word, target, by, status, seed=1):
    """Kill nodes and remove them once they have failed. Expect `status` at the end."""
    has_failed = f"after: {{status: {{of: {target}, as: failed}}}}, timeout: 10m"
    return run(
        cluster,
        f"at: 5s, kill: {target}",
        f"{has_failed}, {word}: {{target: {target}, by: '{by}'}}",
        seconds=300,
        expect=[f"status: {{of: {target}, as: {status}}}"],
        seed=seed,
    )


@pytest.mark.parametrize("version", ["1.7.3", "1.10.12"])
@pytest.mark.parametrize(("word", "status"), REMOVALS)
def test_old_consul_cannot_remove_a_datacenter_that_is_switched_off(version, word, status):
    result = remove(OLD.replace("1.7.3", version), word, "dc2", "dc1-1", status)
    step, check = result.checks
    assert (step.name, step.outcome) == (f"step 2 ({word})", "failed")
    assert f'Consul {version} answers "No node found with name"' in step.measured
    assert "`cluster.version` to 1.11 or later" in step.measured
    assert not check.passed
    assert result.failed_members == 3


def test_old_consul_cannot_remove_a_remote_server_with_lan_timings():
    result = remove(f"{OLD}, profile: lan", "prune", "dc2-1", "dc1-1", "none")
    assert "No node found with name" in result.checks[0].measured


@pytest.mark.parametrize(
    "product", ["consul", "consul, version: 1.11.0", "consul-wan", "nomad, version: 1.7.3"]
)
@pytest.mark.parametrize(("word", "status"), REMOVALS)
def test_other_products_and_versions_remove_a_remote_server(product, word, status):
    assert remove(f"product: {product}, {REGIONS}", word, "dc2", "dc1-1", status).passed


@pytest.mark.parametrize(("word", "status"), REMOVALS)
def test_old_consul_removes_a_server_of_its_own_datacenter(word, status):
    assert remove(OLD, word, "dc2-1", "dc2-2", status).passed


@pytest.mark.parametrize("seed", range(1, 7))
def test_default_node_is_one_that_can_remove_the_target(seed):
    assert remove(OLD, "prune", "dc2-1", "", "none", seed).passed


@pytest.mark.parametrize(
    ("target", "by", "client"), [("dc2-3", "dc1-1", "dc2-3"), ("dc2-1", "dc1-3", "dc1-3")]
)
def test_clients_are_not_in_the_wan_pool(target, by, client):
    cluster = f"product: consul, servers: [dc1-1, dc1-2, dc2-1, dc2-2], {REGIONS}"
    step = remove(cluster, "force-leave", target, by, "left").checks[0]
    assert step.outcome == "failed"
    assert f"{client} is a client, and only servers are in the WAN pool" in step.measured


def test_consul_wan_refuses_a_version():
    with pytest.raises(UsageError, match=r"cluster\.version"):
        remove(OLD.replace("consul", "consul-wan"), "prune", "dc2", "dc1-1", "none")
