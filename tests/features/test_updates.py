"""The step `broadcast` sends an application's updates, and results say how they spread."""

import math

import pytest

from swimnomad.errors import ConfigError
from swimnomad.features.updates.part import UpdatesPart
from swimnomad.journal.replay import replay
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from tests.scenario.gossip.runs import scenario_text

BOTH = pytest.mark.parametrize("on", ["sim", "model"])


def text_of(cluster, *steps, expect=(), more=""):
    return scenario_text(f"start: converged, {cluster}", *steps, expect=expect) + more


def run(cluster, *steps, on="sim", seed=1, **rest):
    scenario = load_text(text_of(cluster, *steps, **rest), on)
    return run_scenario(scenario, seed, RunOptions(on=on, has_journal=False))


def outcomes(result):
    return [check.outcome for check in result.checks]


@BOTH
@pytest.mark.parametrize("product", ["memberlist", "alertmanager", "serf", "consul", "loki"])
def test_one_step_sends_a_stream_on_every_product(product, on):
    result = run(
        f"product: {product}, nodes: 5",
        "broadcast: {rate: 4, size: 300B, for: 5s}",
        expect=["delivered: 90%, within: 1s", "stable-queues: "],
        on=on,
    )
    result.assert_passed()
    assert (result.updates_sent, result.queue_growth) == (20, 0)
    assert result.update_half_s < 0.3
    assert result.update_spread.times_s[9] == result.update_half_s
    assert result.user_events == ()
    assert "20 updates reached half of the peers in" in result.headline


@BOTH
def test_each_member_sends_an_update_as_often_as_the_retransmit_limit(on):
    result = run(
        "product: memberlist, nodes: 12", "broadcast: {rate: 1, size: 1kB, for: 20s}", on=on
    )
    assert result.load.bytes == pytest.approx(1000 * 4 * math.ceil(math.log10(13)), rel=0.1)


@BOTH
def test_queue_keeps_growing_above_the_capacity_of_the_pool(on):
    # A member sends 17 packets per second with one update each, and each update four times.
    result = run(
        "product: memberlist, nodes: 4",
        "broadcast: {rate: 12, size: 1kB, for: 12s}",
        expect=["stable-queues: ", "queues: {updates: 20}"],
        on=on,
        more="duration: 13s",
    )
    assert outcomes(result) == ["failed", "failed"]
    assert 12 - 17 / 4 < result.queue_growth < 12
    assert "the queued updates grew by" in result.headline


def test_burst_is_no_growing_queue_and_a_brief_stream_is_undecided():
    cluster, check = "product: memberlist, nodes: 4", ["stable-queues: "]
    burst = run(cluster, "broadcast: {count: 100, size: 1kB}", expect=check)
    brief = run(cluster, "broadcast: {rate: 30, size: 1kB, for: 4s}", expect=check)
    assert outcomes(burst) + outcomes(brief) == ["passed", "unknown"]


@BOTH
def test_update_replaces_the_queued_one_with_its_key(on):
    step = "broadcast: {rate: 20, size: 1kB, for: 3s, keys: 2}"
    result = run("product: memberlist, nodes: 4, state: 1kB", step, on=on)
    assert (result.queues.updates.peak, result.updates_missed) == (2, 0)


@BOTH
@pytest.mark.parametrize(("state", "missed"), [("", 1), (", state: 1kB", 0)])
def test_push_pull_repairs_a_missed_update_only_with_a_state(state, missed, on):
    result = run(
        f"product: memberlist, nodes: 4, overrides: {{push_pull_interval: 5s}}{state}",
        "block: {target: node-4, transport: udp, for: 3s}",
        "broadcast: {target: node-1}",
        expect=["delivered: 100%"],
        on=on,
    )
    assert (result.updates_missed, result.passed) == (missed, not missed)
    assert result.update_all_s is None if missed else result.update_all_s > 0.5


@BOTH
def test_update_is_not_expected_on_a_node_that_stops_or_starts_later(on):
    result = run(
        "product: memberlist, nodes: 4",
        "pause: node-4",
        "broadcast: {target: node-1}",
        "after: 2s, kill: node-4",
        "start: late",
        expect=["delivered: 100%"],
        on=on,
        more="duration: 5s",
    )
    assert (result.passed, result.updates_missed) == (True, 0)


@BOTH
@pytest.mark.parametrize("product", ["memberlist", "serf"])
@pytest.mark.parametrize(("wait", "outcome"), [(1, "passed"), (3, "failed")])
def test_peer_that_stops_has_missed_only_the_deadlines_before_that(wait, outcome, product, on):
    result = run(
        f"product: {product}, nodes: 4",
        "pause: node-4",
        "broadcast: {count: 2, target: node-1}",
        f"after: {wait}s, kill: node-4",
        expect=["delivered: 100%, within: 2s"],
        on=on,
        more="duration: 6s",
    )
    assert outcomes(result) == [outcome]
    assert result.update_all_s == wait
    assert f"peers stopped without 2 updates, sent up to {wait} s earlier" in result.facts.values()
    assert result.passed or result.checks[0].measured == (
        "2 updates reached only 66.7% of the peers within 2 s; peers stopped with 2 overdue updates"
    )


@BOTH
def test_stopped_peer_is_late_only_for_the_versions_that_it_lacked(on):
    result = run(
        "product: memberlist, nodes: 3",
        "broadcast: {rate: 1, count: 4, keys: 1, target: node-1}",
        "at: 1500ms, pause: node-3",
        "at: 4500ms, kill: node-3",
        expect=["delivered: 100%, within: 2s"],
        on=on,
        more="duration: 7s",
    )
    assert result.checks[0].measured.endswith("peers stopped with 1 overdue update")


@pytest.mark.parametrize("later", ["kill: node-3", "pause: node-3", "replace: node-3"])
def test_node_that_stops_after_the_timeout_still_owes_its_reply(later):
    steps = "block: {target: node-3, for: 3s}", "query: {name: q, target: node-1}"
    result = run(
        "product: serf, nodes: 3", *steps, f"after: 1s, {later}", expect=["query-answered: q"]
    )
    assert result.checks[0].measured.startswith("query q did not get replies from node-3")
    assert "query q got replies from 2 nodes but not node-3" in " ".join(result.summary).lower()


def test_node_that_starts_after_the_timeout_owes_no_reply():
    result = run("product: serf, nodes: 3", "query: q", "start: late", expect=["query-answered: q"])
    assert outcomes(result) == ["passed"]


@BOTH
def test_delivered_counts_only_the_updates_of_its_step(on):
    result = run(
        "product: memberlist, nodes: 3",
        "broadcast: {target: node-1}, id: early",
        "after: 3s, pause: {target: node-3, for: 2s}",
        "broadcast: {target: node-1}, id: late",
        expect=[f"delivered: 100%, within: 1s, of: {step}" for step in ("early", "late")],
        on=on,
    )
    assert outcomes(result) == ["passed", "failed"]
    assert (
        result.checks[1].measured
        == "1 update reached only 50% of the peers within 1 s; 100% took 2 s"
    )


def test_delivered_is_unknown_if_the_run_ends_while_updates_spread():
    step, check = "at: 1s, broadcast: {target: node-1}", "delivered: 100%, within: 5s"
    result = run("product: memberlist, nodes: 30", step, expect=[check], more="duration: 1010ms")
    assert outcomes(result) == ["unknown"]


@BOTH
def test_updates_wait_behind_the_alive_messages_of_joins(on):
    def delay(start):
        text = f"""
        cluster: {{product: memberlist, nodes: 16, metadata: 500B, start: {start}}}
        steps: [{{at: 200ms, broadcast: {{size: 900B, target: node-1}}}}]
        duration: 10s
        """
        options = RunOptions(on=on, has_journal=False)
        return run_scenario(load_text(text, on), 1, options).update_half_s

    assert delay("empty") > 5 * delay("converged")


@BOTH
def test_alertmanager_sends_oversized_updates_to_each_peer_and_drops_the_excess(on):
    step = "broadcast: {count: 250, size: 701B, target: node-1}"
    result = run("product: alertmanager, nodes: 3", step, on=on, more="duration: 2s", seed=2)
    assert (result.queues.updates.peak, result.updates_missed) == (0, 2 * (250 - 201))


@BOTH
@pytest.mark.parametrize(("size", "is_sent"), [(400, True), (405, False)])
def test_consul_wraps_a_user_event_as_the_real_agent_does(size, is_sent, on):
    step = f"event: {{name: deploy, payload: {'x' * size}}}"
    cluster = "product: consul, version: 1.7.3, nodes: 3"
    assert run(cluster, step, expect=["event-delivered: deploy"], on=on).passed == is_sent


def test_consul_does_not_merge_equal_events():
    def lost(product):
        return run(f"product: {product}, nodes: 3", "event: {name: a, target: '*'}").user_events

    assert [lost(product)[0].sent for product in ("consul", "serf")] == [3, 1]


@BOTH
@pytest.mark.parametrize(
    ("key", "added"),
    [("metadata: 500B", 5 * 500), ("name-length: 113", 5 * 100), ("state: 9kB", 9000)],
)
def test_size_of_a_member_adds_to_each_push_pull(key, added, on):
    def rate(more):
        settings = "{push_pull_interval: 1s, probe_interval: 1h, compression: false}"
        cluster = f"product: memberlist, nodes: 5, overrides: {settings}{more}"
        return run(cluster, on=on, more="duration: 20s").bytes / 5 / 20

    assert rate(f", {key}") - rate("") == pytest.approx(2 * added, rel=0.1)


@BOTH
def test_tags_add_to_each_push_pull(on):
    def total(tags):
        cluster = f"product: serf, nodes: 4, tags: {{{tags}}}"
        return run(cluster, on=on, more="duration: 1m").bytes

    assert total("id: 3f2504e0-4f89-11d3-9a0c-0305e82c3301") > total("") + 500


@pytest.mark.parametrize(
    ("cluster", "step", "error"),
    [
        ("product: alertmanager", "event: a", "`broadcast` sends the application's own updates"),
        ("product: memberlist", "broadcast: {size: 2kB}", "does not fit in a packet"),
        ("product: consul", "broadcast: {size: 450B}", "Consul limits the payload to 300B"),
        ("product: consul, version: 1.21.0", "broadcast: {size: 450B}", "the payload to 40.B"),
        ("product: consul", "broadcast: {keys: 2}", "none replaces another"),
        ("product: memberlist", "broadcast: {rate: 2}", "exactly one of `for` and `count`"),
        ("product: memberlist", "broadcast: {for: 2s}", "requires `rate`"),
        ("product: memberlist", "broadcast: {rate: 1000, for: 1h}", "up to 1,000,000 updates"),
        ("product: memberlist", "broadcast: {size: 300}", "a size such as 300B"),
        ("product: memberlist, metadata: 1kB", "broadcast: ", "at most 512"),
        ("product: memberlist, tags: {a: b}", "broadcast: ", "use `metadata`"),
        ("product: consul, state: 1kB", "broadcast: ", "a product without Serf"),
        ("product: memberlist, ring: 2", "broadcast: ", "loki, mimir or tempo"),
        ("product: loki, ring: ingester-*", "broadcast: ", "matches no node"),
        ("product: loki, seeds: 2", "broadcast: ", "requires `rejoin`"),
    ],
)
def test_load_that_cannot_work_is_rejected(cluster, step, error):
    with pytest.raises(ConfigError, match=error):
        load_text(text_of(cluster, step))


def test_scenario_with_a_load_is_written_and_read_back():
    cluster = "product: memberlist, metadata: 200B, state: 1MB, rejoin: 1m, seeds: 2"
    step = "broadcast: {rate: 0.5, size: 1KiB, for: 1m}"
    scenario = load_text(text_of(cluster, step, expect=["delivered: 99%, within: 2s"]))
    assert load_text(to_yaml(scenario)) == scenario


@pytest.mark.parametrize("product", ["loki", "alertmanager"])
def test_journal_with_updates_replays(product, tmp_path):
    steps = "broadcast: {count: 3, size: 800B}", "after: 1s, leave: node-2"
    scenario = load_text(text_of(f"product: {product}, nodes: 3", *steps, more="duration: 10s"))
    run_scenario(scenario, 1, RunOptions(journal_path=tmp_path / "journal"))
    replayed = replay((tmp_path / "journal").read_text().splitlines(keepends=True), "node-2")
    assert replayed.inputs > 20
    assert replayed.difference is None


@pytest.mark.slow
@pytest.mark.parametrize("size", [20, 300])
@pytest.mark.parametrize("product", ["serf", "consul"])
def test_model_compresses_the_user_events_of_a_stream_as_sim_does(product, size):
    step = f"broadcast: {{rate: 12, size: {size}B, for: 10s}}"
    # After the stream, most bytes are those of the events in push/pulls.
    exact, modelled = (
        run(f"product: {product}, nodes: 12", step, on=on, more="duration: 150s").bytes
        for on in ("sim", "model")
    )
    assert modelled == pytest.approx(exact, rel=0.15)


@pytest.mark.parametrize("seed", range(1, 4))
def test_corrupted_update_is_no_delivery(seed):
    steps = "corrupt: 60%", "broadcast: {rate: 20, size: 16B, for: 5s}"
    text = scenario_text("nodes: 5, product: swarm, start: converged", *steps, seconds=10)
    result = run_scenario(load_text(text), seed, RunOptions(has_journal=False))
    assert 0 <= result.updates_missed <= 4 * result.updates_sent


@BOTH
def test_reports_grow_in_proportion_to_the_number_of_streams(on, monkeypatch):
    reports, report = [], UpdatesPart.report
    monkeypatch.setattr(UpdatesPart, "report", lambda *given: reports.append(report(*given)))
    counts = []
    for streams in (3, 30):
        steps = ["after: 2s, broadcast: {rate: 2, size: 100B, for: 1s}"] * streams
        assert run(
            "product: memberlist, nodes: 3", *steps, expect=["delivered: 100%"], on=on
        ).passed
        counts.append(len(reports))
        reports.clear()
    assert counts[1] < 13 * counts[0]
