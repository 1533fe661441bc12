"""User events, queues, keyrings and the status `leaving` on real agents."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from tests.scenario.gossip.runs import burst, converged, run, scenario_text, text_of

HOSTS = ("namespaces", "ip", "nft")
OTHER_KEY = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="


def on_hosts(product, *values):
    """Return a test case for a real product."""
    return pytest.param("hosts", product, *values, marks=pytest.mark.needs(product, *HOSTS))


@pytest.mark.live
@pytest.mark.long
@pytest.mark.needs("serf", *HOSTS)
def test_event_burst_has_the_same_verdict_on_sim_and_on_real_serf():
    options = {"seconds": 80, "expect": ["event-delivered: deploy"]}
    simulated = run(converged(10), burst(1000), **options)
    real = run("nodes: 10, program: serf", burst(1000), on="hosts", **options)
    for result in (simulated, real):
        ((check,), (events,)) = result.checks, result.user_events
        assert not check.passed
        assert "9 nodes missed" in check.measured
        assert "newer events had filled Serf's event buffer of 512" in check.measured
        assert "too soon" not in check.measured
        assert events.sent == 1000
        assert result.queues.events.peak > 900


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize(("on", "program"), [("live", ""), on_hosts("serf")])
def test_backlog_of_the_last_step_fails_the_check(on, program):
    cluster = f"nodes: 1, program: {program}" if program else "nodes: 1"
    result = run(cluster, burst(20, "1ms", 1), seconds=0.1, expect=["queues: {events: 19}"], on=on)
    (check,) = result.checks
    assert (check.passed, check.measured) == (False, "node-1 queued 20 events")
    events = result.queues.events
    assert (events.peak, events.drained_s, events.dropped) == (20, None, None)


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize(
    ("on", "cluster"),
    [
        ("live", "nodes: 1, raft: true, clients: 1, product: nomad"),
        pytest.param("hosts", "nodes: 2, program: serf", marks=pytest.mark.needs("serf", *HOSTS)),
        pytest.param(
            "hosts", "nodes: 2, program: consul", marks=pytest.mark.needs("consul", *HOSTS)
        ),
        pytest.param("hosts", "nodes: 2, program: nomad", marks=pytest.mark.needs("nomad", *HOSTS)),
    ],
)
def test_only_queues_that_the_api_reports_have_figures(on, cluster):
    expect = ["queues: {intents: 100, events: 100}", "queues: {broadcasts: 100}"]
    result = run(cluster, seconds=1, expect=expect, on=on)
    serf, memberlist = result.checks
    assert serf.unknown
    assert serf.measured.startswith("no sample had more than")
    assert memberlist.unknown
    assert None not in (result.queues.intents.peak, result.queues.events.peak)
    assert (result.queues.broadcasts.peak is not None) == (on == "live")
    assert ("do not report" in memberlist.measured) == (on != "live")
    assert result.tag_spread_s is None


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize(("on", "program"), [("live", ""), on_hosts("serf")])
def test_event_that_a_partition_has_kept_from_a_node_is_lost(on, program):
    cluster = f"nodes: 3, profile: wan, program: {program}" if program else "nodes: 3, profile: wan"
    steps = (
        "event: {name: deploy, target: node-1}",
        "after: {event-delivered: deploy}, partition: node-3",
        "event: {name: deploy, target: node-1}",
        "after: {event-delivered: {name: deploy, to: node-2}}, event: {name: end, target: node-1}",
    )
    result = run(cluster, *steps, expect=["event-delivered: deploy"], on=on)
    (check,) = result.checks
    assert not check.passed
    assert check.measured.startswith("node-3 missed 1 of 2 deploy events")
    assert result.user_events[0].replayed == (0 if on == "live" else None)


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize(
    ("on", "program"), [("live", ""), on_hosts("serf"), on_hosts("consul"), on_hosts("nomad")]
)
def test_running_node_that_is_listed_as_leaving_is_not_converged(on, program):
    cluster = f"nodes: 2, program: {program}" if program else "nodes: 2, profile: wan"
    steps = "partition: node-2", "force-leave: {target: node-2, by: node-1}"
    (check,) = run(cluster, *steps, seconds=0.001, expect=["converged: "], on=on).checks
    assert not check.passed
    assert "node-1 lists node-2 as leaving" in check.measured


@pytest.mark.parametrize("on", ["live", "hosts"])
@pytest.mark.parametrize(
    ("steps", "expect", "reason"),
    [
        ([], ["status: {of: node-1, as: leaving}"], "`leaving` is observed only on sim"),
        ([], ["status: {of: node-1, as: alive, tags: {a: b}}"], "tags are observed only on sim"),
        (["tags: {target: node-1, set: {a: b}}"], [], "tags"),
    ],
)
def test_tags_and_the_status_leaving_are_refused_on_real_agents(on, steps, expect, reason):
    with pytest.raises(ConfigError, match=reason):
        load_text(scenario_text("nodes: 3", *steps, seconds=1, expect=expect), on)


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize(
    ("on", "program", "warning"),
    [
        on_hosts("consul", "keyring doesn't include key provided with -encrypt, using keyring"),
        on_hosts("nomad", "WARNING: keyring exists but -encrypt given, using keyring"),
    ],
)
def test_stored_keyring_wins_over_another_configured_key(on, program, warning, tmp_path):
    cluster = f"nodes: 2, program: {program}, encrypt: true"
    restart = f"restart: {{target: node-2, overrides: {{encrypt: '{OTHER_KEY}'}}}}"
    expect = ["converged: , within: 1m"]
    result = run(cluster, restart, expect=expect, on=on, keep_in=tmp_path)
    assert result.passed, text_of(result)
    assert warning in (tmp_path / "node-2.log").read_text()
