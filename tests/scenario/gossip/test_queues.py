"""Results, logs and the check `queues` show the depths of the gossip queues."""

import pytest

from swimnomad.errors import UsageError
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.facts.queues import QueueDepthSeen
from swimnomad.scenario.results.result import QueueFigures
from swimnomad.scenario.spec.units import show_seconds
from tests.scenario.gossip.runs import burst, converged, run, text_of

ALONE = "product: serf, nodes: 1"


class TrueDepths:
    """Reads every queue after every step of the simulator."""

    def __init__(self):
        self.peaks = {"broadcasts": 0, "intents": 0, "events": 0}
        self.last_busy = dict.fromkeys(self.peaks, 0.0)
        self._busy = set()

    def __call__(self, world):
        members = [host.core.serf for host in world.hosts.values() if host.is_running]
        for name, peak in self.peaks.items():
            depth = max(
                len(one.swim.queue if name == "broadcasts" else getattr(one.queues, name))
                for one in members
            )
            self.peaks[name] = max(peak, depth)
            if depth or name in self._busy:
                self.last_busy[name] = world.now
            (self._busy.add if depth else self._busy.discard)(name)


@pytest.mark.parametrize("seed", [1, 2])
def test_figures_equal_those_from_reading_every_queue_after_every_step(seed):
    truth = TrueDepths()
    result = run(
        converged(16),
        burst(40),
        "at: 1s, leave: 'node-1?', background: true",
        "at: 8s, start: 5",
        seconds=30,
        seed=seed,
        observe=truth,
    )
    for name, peak in truth.peaks.items():
        figures = getattr(result.queues, name)
        assert figures.peak == peak > 1
        assert figures.drained_s == pytest.approx(max(truth.last_busy[name] - 8, 0), abs=1e-6)
        assert figures.dropped == 0
    assert result.queue_peak == max(truth.peaks.values())


def test_queue_of_a_lone_agent_never_drains_and_its_log_says_so():
    lines = []
    logs = NodeLogs(lambda node, line: lines.append(line))
    result = run(ALONE, burst(200, "10ms", 10), seconds=40, logs=logs)
    assert result.queues.events == QueueFigures(peak=200, drained_s=None, dropped=0)
    assert "200 events were queued on node-1, and the queues had not drained" in text_of(result)
    assert result.warnings == {"queue-depth": 1}
    assert [line.partition(" ")[2] for line in lines if "queue" in line] == [
        "[WARN] serf: Event queue depth: 200"
    ]


def test_consul_does_not_warn_at_serfs_depth():
    result = run("product: consul, nodes: 1", burst(200, "10ms", 10), seconds=40)
    assert (result.queues.events.peak, result.warnings) == (200, {})


def test_messages_over_the_limit_are_counted_as_dropped():
    lines = []
    logs = NodeLogs(lambda node, line: lines.append(line))
    cluster = "product: serf-library, nodes: 1, overrides: {queue_depth_max: 150}"
    result = run(cluster, burst(200, "10ms", 10), seconds=40, logs=logs)
    assert result.queues.events.dropped == 50
    assert "(50 dropped at the limit)" in text_of(result)
    assert lines[-1].endswith("Event queue depth (200) exceeds limit (150), dropping messages!")


@pytest.mark.parametrize("on", ["sim", "model"])
def test_summary_has_the_drain_time_of_the_result(on):
    # The second step fills the queues again after they have drained.
    result = run(converged(4), burst(200), "at: 20s, event: other", seconds=40, on=on)
    drained = show_seconds(result.queues.events.drained_s)
    assert result.facts["Queues"].endswith(f"the queues drained {drained} after the last step")


def test_backlog_of_a_new_node_is_not_said_to_delay_anything():
    result = run(converged(200, "consul"), "at: 1s, start: 1", seconds=5, on="model")
    assert result.facts["Queues"] == (
        "201 broadcasts were queued on node-201, and the queues had not drained when the run ended"
    )


def test_summary_omits_a_short_queue():
    assert "queued" not in text_of(run(converged(4), burst(20), seconds=40))


def test_idle_cluster_emits_no_depths():
    events = []
    result = run(converged(8), seconds=120, watched_by=events.append)
    assert not [one for one in events if isinstance(one, QueueDepthSeen) and one.time > 0]
    assert result.queues.intents == QueueFigures(peak=0, drained_s=0.0, dropped=0)


def test_queue_that_does_not_exist_is_null():
    queues = run(converged(3, "loki"), "at: 1s, leave: node-3", seconds=20).queues
    assert queues.broadcasts.peak > 0
    assert queues.intents == queues.events == QueueFigures(None, None, None)


@pytest.mark.parametrize(
    ("limit", "passed", "measured"),
    [(29, False, "node-1 queued 30 events"), (30, True, "no node queued more than 30 events")],
)
def test_check_limits_the_peak(limit, passed, measured):
    expect = [f"queues: {{events: {limit}}}"]
    (check,) = run(ALONE, burst(30, size=10), seconds=5, expect=expect).checks
    assert (check.passed, check.measured) == (passed, measured)


def test_check_on_a_step_ignores_earlier_peaks():
    steps = burst(100), "at: 30s, event: {name: other, target: node-2}, id: later"
    expect = ["queues: {events: 5}, of: later", "queues: {events: 5}"]
    result = run(converged(4), *steps, seconds=40, expect=expect)
    assert [check.passed for check in result.checks] == [True, False]


@pytest.mark.parametrize(
    ("product", "check", "message"),
    [
        ("serf", "{}", "expected at least one of broadcasts, intents, events and updates"),
        ("serf", "{events: -1}", "expected a whole number"),
        ("loki", "{intents: 5}", "has no Serf, and so no intents"),
    ],
)
def test_check_that_cannot_apply_is_refused(product, check, message):
    with pytest.raises(UsageError, match=message):
        run(converged(3, product), seconds=5, expect=[f"queues: {check}"])
