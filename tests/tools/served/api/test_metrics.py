"""The metrics of simulated nodes, as Prometheus reads them."""

import runpy

import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families

from swimnomad import Simulation
from swimnomad.features.api.sim.metering import LINGER
from swimnomad.nomad.meter import Meter
from swimnomad.testing import running_cluster
from tests.metrics_page import PAGE, page_rows
from tests.tools.served.api.test_script_requests import node_id, nomad, roles

PATH = "/v1/metrics?format=prometheus"
HEALTHY, TOLERANCE = "nomad_nomad_autopilot_healthy", "nomad_nomad_autopilot_failure_tolerance"
SCRIPT = runpy.run_path(str(PAGE.parents[2] / "scripts/missing_metrics.py"))
MISSING = tuple(prefix.replace(".", "_") for prefix in SCRIPT["MISSING_METRICS"])


def parsed(response):
    families = text_string_to_metric_families(response.text)
    return {family.name: family.samples[-1].value for family in families}


def scrape(sim, node):
    return parsed(sim.http(node).get(PATH))


@pytest.mark.parametrize(("version", "status"), [("1.11.3", 200), ("1.3.0", 429)])
def test_nomads_autopilot_waits_for_gossip(version, status):
    sim = nomad(version=version, cleanup=False)
    sim.run("20s")
    leader, dead, _ = roles(sim)
    sim.kill(dead)
    sim.run("10s")
    assert sim.http(leader).get("/v1/operator/autopilot/health").status_code == status
    sim.run("1m")
    assert [scrape(sim, leader)[name] for name in (HEALTHY, TOLERANCE)] == [0, 0]


@pytest.mark.parametrize(("latency", "statuses"), [("40ms", {200}), ("300ms", {200, 429})])
def test_autopilot_tolerates_slightly_late_heartbeats(latency, statuses):
    # An idle follower of Nomad hears from its leader every 100 ms at most; the threshold is 200 ms.
    sim = nomad(5, network={"latency": {"uniform": ["1ms", latency]}})
    sim.run("30s")
    seen = set()
    for _ in range(100):
        sim.run("2s")
        seen.add(sim.http("leader").get("/v1/operator/autopilot/health").status_code)
    assert seen == statuses


@pytest.mark.parametrize(("product", "stays"), [("nomad", False), ("swimnomad", True)])
def test_only_nomad_drops_a_metric_that_is_not_updated(product, stays):
    sim = Simulation(3, product=product, raft=True, start="ready", cleanup=True)
    leader, dead, _ = roles(sim)
    assert scrape(sim, leader)["nomad_raft_peers"] == 3
    sim.kill(dead)
    sim.run("70s")
    names = ("nomad_serf_member_failed", "nomad_raft_peers")
    assert [scrape(sim, leader)[name] for name in names] == [1, 2]
    sim.run("70s")
    assert [name in scrape(sim, leader) for name in names] == [stays] * 2


def test_only_the_leader_counts_writes():
    sim = nomad()
    servers = roles(sim)
    for server in servers:
        scrape(sim, server)
    for _ in range(10):
        sim.http(servers[1]).put("/v1/acl/token", json={"Type": "management"}).raise_for_status()
    assert [scrape(sim, server).get("nomad_raft_apply") for server in servers] == [10, None, None]


def test_client_has_nominal_resources_and_its_calls_are_counted():
    sim = nomad(clients=1)
    scrape(sim, sim.leader)
    sim.restart("c1", after="1s")
    sim.run("1m")
    own = scrape(sim, "c1")
    assert own["nomad_client_unallocated_cpu"] == 10_000
    assert own["nomad_client_uptime"] == pytest.approx(60, abs=2)
    stats = sim.http("s1").get(f"/v1/client/stats?node_id={node_id(sim)}").json()
    assert (stats["Memory"]["Total"], len(stats["CPU"])) == (16 << 30, 4)
    assert scrape(sim, sim.leader)["nomad_nomad_client_update_status"] >= 2


def test_nothing_is_read_between_the_scrapes_of_a_client(monkeypatch):
    sim, reads = nomad(clients=1), []
    scrape(sim, "s1")
    sim.run(LINGER + 2)
    scrape(sim, "c1")
    monkeypatch.setattr(Meter, "read", reads.append)
    sim.run("1m")
    assert not reads


@pytest.mark.live
@pytest.mark.long
def test_list_of_missing_metrics_agrees_with_real_agents():
    def names(cluster):
        responses = (
            httpx.get(cluster.http_url(one) + PATH, trust_env=False) for one in cluster.names
        )
        return {name for one in responses for name in parsed(one) if name.startswith("nomad_")}

    with running_cluster(3, clients=1) as live:
        live.wait_until(lambda: {HEALTHY, TOLERANCE, "nomad_raft_peers"} <= names(live))
        real = names(live)
    # The other kinds appear only after their event.
    gauges = {row.name.replace(".", "_") for row in page_rows() if row.kind == "gauge"}
    expected = {name for name in gauges & real if not name.startswith(MISSING)}
    with running_cluster(3, clients=1, on="sim") as sim:
        for node in (sim.leader, "c1"):
            names(sim)
            sim.restart(node)
            sim.wait_converged()
        # Some gauges need a leader, which the restart has removed.
        sim.wait_until(lambda: expected <= names(sim))
        simulated = names(sim)
    assert not [name for name in simulated if name.startswith(MISSING)]


def test_manual_lists_the_missing_metrics():
    page = PAGE.read_text()
    assert SCRIPT["HEADER"] in page
    assert SCRIPT["NOMAD_HEADER"] in page
    assert SCRIPT["page"]() == page, "run `make generate`"


def test_metrics_have_the_names_and_types_of_recorded_nomad():
    recorded, simulated = SCRIPT["RECORDING"]["families"], SCRIPT["simulated_families"]()
    assert {name: simulated.get(name, kind) for name, kind in recorded.items()} == recorded
    documented = {row.name.replace(".", "_").replace("-", "_") for row in page_rows()}
    missing = documented & recorded.keys() - simulated.keys()
    assert [name for name in missing if not name.startswith(MISSING)] == []
    assert {f"nomad_nomad_broker_total_{name}" for name in ("pending", "blocked")} <= {*simulated}
