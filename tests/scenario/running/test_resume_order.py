"""A simulated node that resumes fires its overdue timers before it reads, as Serf does."""

from swimnomad import Simulation


def test_node_that_was_paused_during_a_probe_suspects_a_healthy_peer():
    sim = Simulation(5, profile="lan", network={"latency": "200ms"}, start="converged")
    sim.pause("node-3", duration="2s", every="7.37s", times=40)
    sim.run("5m")
    suspicions = [one for one in sim.events("member") if one["status"] == "suspect"]
    own = [one for one in suspicions if one["node"] == one["detail"] == "node-3"]
    # A probe is under way for 0.4 s of each second.
    assert 10 <= len(own) <= 22
