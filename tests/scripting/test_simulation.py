"""`swimnomad.Simulation`: scripts behave like scenario files."""

import html
import inspect
import pickle
import re
from datetime import timedelta

import numpy as np
import pytest

from swimnomad import Cluster, ExpectationFailed, Simulation, checks, steps
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps import STEPS
from swimnomad.scripting.arguments import parse, python_name
from swimnomad.scripting.events import event_records
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.recorder import Recorder


def run_text(text, seed, tmp_path):
    """Run a scenario as `swimnomad run --report` does; return its result and events."""
    path = tmp_path / "run.jsonl"
    result = run_scenario(
        load_text(text), seed, RunOptions(watched_by=Recorder(path), has_journal=False)
    )
    return result, event_records(read_record(path).lines)


def assert_replays(sim, seed, tmp_path):
    result, events = run_text(sim.scenario(), seed, tmp_path)
    ours = sim.result()
    # Records have no lines for user events.
    assert events == [event for event in sim.events() if event["kind"] != "user-event"]
    assert (result.checks, result.messages, result.bytes) == (
        ours.checks,
        ours.messages,
        ours.bytes,
    )


FILE = """
cluster: {nodes: 4, product: consul}
network: {loss: 5%, latency: {uniform: [1ms, 20ms]}}
duration: 50s
steps:
  - {after: converged, pause: {target: random, for: 8s}}
  - {at: 12s, kill: node-2}
  - {after: 15s, leave: node-4}
  - restart: node-2
expect:
  - {converged: , within: 20s}
"""


def script(seed):
    network = {"loss": 0.05, "latency": {"uniform": ["1ms", timedelta(milliseconds=20)]}}
    sim = Simulation(4, product="consul", network=network, seed=seed)
    sim.run(until=checks.converged())
    sim.pause("random", duration=8)
    sim.kill("node-2", at="12s")
    sim.run("5s")
    sim.run(10)
    sim.leave("node-4")
    sim.restart("node-2")
    sim.expect(checks.converged(), within="20s")
    sim.run(until="50s")
    return sim


def test_a_script_and_the_equivalent_file_give_the_same_events(tmp_path):
    result, events = run_text(FILE, 3, tmp_path)
    sim = script(3)
    assert sim.events() == events
    assert {"step", "member", "suspicion", "check"} <= {event["kind"] for event in events}
    ours = sim.result()
    assert (ours.bytes, ours.detection, ours.flaps) == (
        result.bytes,
        result.detection,
        result.flaps,
    )
    assert_replays(sim, 3, tmp_path)
    assert run_text(FILE, 4, tmp_path)[1] != events


def test_background_loops_and_recurring_faults_replay_from_the_saved_file(tmp_path):
    sim = Simulation(5, start="converged", seed=2)
    sim.repeat(4, steps.pause("random", duration=1), every=2, background=True)
    for _ in range(3):
        sim.run(2)  # Each step coincides with an iteration of the loop.
        sim.event("deploy")
    sim.rolling([steps.leave("each"), steps.restart("each", after=1)], batch=2, wait=2)
    sim.loss("30%", duration="1s", every="4s")
    sim.run("0.35s")
    sim.run("29.65s")
    assert sum(event["status"] == "loss" for event in sim.events("step")) == 8 * 5
    assert_replays(sim, 2, tmp_path)


def test_inspecting_a_run_does_not_change_it():
    def play(look):
        sim = Simulation(4, seed=5, network={"loss": "20%"})
        sim.expect(checks.false_positives(50), always=True)
        for _ in range(3):
            sim.pause("random", duration=3)
            sim.run(4)
            look(sim)
        return sim.events(), sim.result().bytes

    assert play(lambda sim: (sim.result(), sim.events(), sim._repr_html_())) == play(bool)


@pytest.mark.parametrize("kind", [Cluster, Simulation])
def test_tags_of_the_cluster_reach_the_member_lists(kind):
    with kind(3, tags={"team": "payments"}) as cluster:
        cluster.run("5s")
        assert [member.tags["team"] for member in cluster.members("node-1")] == ["payments"] * 3


STEP_METHODS = {word: kind for word, kind in STEPS.items() if word != "run"}
"""A script starts its own commands."""


def test_every_step_and_check_is_a_method():
    for word in STEP_METHODS:
        assert getattr(Simulation, python_name(word)) is getattr(type(steps), python_name(word))
    assert {name for name in dir(checks) if name[0] != "_"} == set(map(python_name, CHECKS))


REQUIRED = {"target": "node-2", "side": "node-2", "of": "node-2", "name": "x", "times": 2}
REQUIRED |= {"as_": "failed", "max": 1, "duration": 1, "steps": steps.kill("each")}


@pytest.mark.parametrize("product", [None, "loki"])
@pytest.mark.parametrize(("builder", "kinds"), [(steps, STEP_METHODS), (checks, CHECKS)])
def test_method_defaults_match_scenario_file_defaults(builder, kinds, product):
    for word in kinds:
        method = getattr(builder, python_name(word))
        required = [
            one.name
            for one in inspect.signature(method).parameters.values()
            if one.default is one.empty and one.kind is not one.VAR_KEYWORD
        ]
        spec = method(*(REQUIRED.get(name, "node-2") for name in required))
        least = {key: one for key, one in spec.arguments.items() if python_name(key) in required}
        section, cluster = "steps" if builder is steps else "expect", {"product": product}
        in_a_file = parse({"cluster": cluster, section: [{word: least}]})
        assert parse({"cluster": cluster, section: [spec]}) == in_a_file


def test_packet_loss_affects_tcp_only_products():
    sim = Simulation(2, product="loki")
    sim.loss("5%")
    assert "transport: both" in sim.scenario()


def test_check_added_later_is_timed_from_its_step(tmp_path):
    sim = Simulation(4, start="converged")
    crash = sim.kill("random")
    sim.run(1)
    sim.event("deploy")
    check = sim.expect(checks.detected(), within="30s", of=crash.id)
    failures = [one for one in sim.events("member") if one["status"] == "failed"]
    assert {one["member"] for one in failures} == set(crash.nodes)
    assert check.after_s == pytest.approx(failures[-1]["time"], abs=1e-3)
    assert check.after_s <= sim.now < check.after_s + 0.2
    assert_replays(sim, 1, tmp_path)


@pytest.mark.parametrize(("is_cut_off", "peers"), [(True, "both peers"), (False, "all 3 peers")])
def test_restarted_peer_must_detect_an_earlier_crash_only_if_it_lists_the_node(is_cut_off, peers):
    sim = Simulation(4, start="converged")
    crash = sim.kill("node-4")
    sim.kill("node-1", after=0.1)
    if is_cut_off:
        sim.block("node-1")
    sim.restart("node-1", data="empty", join=False)
    assert peers in sim.expect(checks.detected(), within="30s", of=crash.id).measured


def test_check_immediately_after_a_step_sees_its_effect(tmp_path):
    sim = Simulation(3, start="converged")
    sim.run(1)
    sim.kill("node-3")
    with pytest.raises(ExpectationFailed, match=r"list node-3 \(killed\) as alive") as failure:
        sim.expect(checks.converged())
    assert isinstance(failure.value, AssertionError)
    assert pickle.loads(pickle.dumps(failure.value)).check == failure.value.check
    sim.run(20)
    assert sim.expect(checks.converged()).passed
    assert not sim.result().passed
    assert_replays(sim, 1, tmp_path)


def test_time_limit_before_the_first_step_is_saved_in_order():
    sim = Simulation(3)
    sim.expect(checks.converged(), within="bound")
    sim.kill("node-1")
    (check,) = load_text(sim.scenario()).expect
    assert (check.within, check.at) == (None, sim.now)


def test_violated_always_check_fails_the_run():
    sim = Simulation(3, start="converged")
    sim.expect(checks.flaps(0), always=True)
    sim.run(5)
    assert [check.passed for check in sim.result().checks] == [True]
    sim.pause("node-1", duration="30s")
    with pytest.raises(ExpectationFailed, match="flaps"):
        sim.run("30s")
    sim.run(1)
    assert not sim.result().passed


def test_run_until_predicate_and_inspect_members():
    sim = Simulation(["db", "web", "cache"], start="converged")
    sim.tags("web", set={"tier": "front"})
    sim.kill("db")
    sim.run(until=lambda: sim.members("cache")[0].suspected)
    assert sim.members("cache")[0].status == "alive"
    assert sim.run(until=checks.status("db", "failed")) > 1
    db, web, cache = sim.members("cache")
    assert [(one.name, one.status) for one in (db, web, cache)] == [
        ("db", "failed"),
        ("web", "alive"),
        ("cache", "alive"),
    ]
    assert web.tags["tier"] == "front"
    assert sim.nodes == {"db": "killed", "web": "running", "cache": "running"}
    with pytest.raises(UsageError, match="db has no member list"):
        sim.members("db")
    assert "EventMemberFailed: db" in sim.logs()["web"]


@pytest.mark.parametrize("until", [checks.status("node-1", "failed"), lambda: False])
def test_timed_out_wait_still_advances_time(until, tmp_path):
    sim = Simulation(3, start="converged")
    with pytest.raises(ExpectationFailed, match="within 2 s"):
        sim.run(until=until, timeout=2)
    assert (sim.now, sim.result().passed) == (2, True)
    assert_replays(sim, 1, tmp_path)


def test_rejected_step_has_no_side_effects(tmp_path):
    sim = Simulation(3)
    sim.run(1)
    before = sim.events(), sim.scenario()
    with pytest.raises(UsageError, match=r"repeat: node-3 is .*; it must be paused"):
        sim.repeat(1, [steps.kill("random"), steps.resume("node-3")])
    assert (sim.events(), sim.scenario()) == before
    assert sim.result().passed


def test_interrupted_call_is_rolled_back(monkeypatch):
    sim = Simulation(3, start="converged")
    sim.kill("node-1")
    before = sim.events()

    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr("swimnomad.scenario.facts.facts.Facts.apply", interrupt)
        with pytest.raises(KeyboardInterrupt):
            sim.run("1m")
    assert (sim.now, sim.events()) == (0, before)
    assert sim.expect(checks.detected(), within="30s").passed


def test_servers_elect_a_new_leader():
    sim = Simulation(3, raft=True)
    sim.run(until=checks.leader())
    (leader,) = sim.kill("leader").nodes
    sim.expect(checks.leader(), within="30s")
    first, *_, last = sim.events("leader")
    assert first["node"] == leader != last["node"]


def test_settings_come_from_a_configuration_file(tmp_path):
    config = tmp_path / "consul.hcl"
    config.write_text("gossip_lan {\n  suspicion_mult = 9\n}\n")
    cluster = load_text(Simulation(2, config=config).scenario()).cluster
    assert (cluster.product, cluster.overrides) == ("consul", {"suspicion_mult": 9})


def test_numpy_values_are_accepted():
    sim = Simulation(np.int64(3), seed=np.int64(2), network={"loss": np.float64(1e-5)})
    sim.pause(np.array(["node-1"]), duration=np.float32(0.5))
    assert "loss: 0.001%" in sim.scenario()
    assert "{target: node-1, for: 500ms}" in sim.scenario()
    sim.event(np.str_("deploy"))
    assert "deploy" in sim.scenario()


@pytest.mark.parametrize(
    ("call", "error", "message"),
    [
        (lambda sim: Simulation(product="konsul"), ConfigError, "product: .*did you mean 'consul'"),
        (lambda sim: Simulation(prodct="consul"), TypeError, "did you mean 'product'"),
        (lambda sim: Simulation(0), ConfigError, "expected 1 to 10000 nodes, got 0"),
        (lambda sim: sim.pause("node-9"), ConfigError, "pause.target: unknown target 'node-9'"),
        (lambda sim: sim.pause("*", durration=1), TypeError, "did you mean 'duration'"),
        (lambda sim: sim.pause("*", duration=0), ConfigError, "pause.duration: must be greater"),
        (lambda sim: sim.pause("*", every=3), ConfigError, "needs `duration`"),
        (lambda sim: sim.kill("leader"), ConfigError, "pass raft=True"),
        (lambda sim: sim.kill("node-1", at=0), ConfigError, "between now"),
        (lambda sim: sim.event("a", payload=b"x"), TypeError, "got bytes"),
        (lambda sim: sim.run(), TypeError, "either a duration or"),
        (lambda sim: sim.run(float("nan")), ConfigError, "duration: expected a duration"),
        (lambda sim: sim.run(until=checks.flaps()), ConfigError, "until: expected one of"),
        (lambda sim: sim.run(until=checks.converged), TypeError, r"checks.converged\(\)"),
        (lambda sim: sim.expect(checks.converged), TypeError, "expected a check"),
        (lambda sim: sim.expect(checks.detected()), ConfigError, "requires `within`"),
        (lambda sim: sim.members("node1"), UsageError, "did you mean 'node-1'"),
        (lambda sim: sim.events("members"), UsageError, "did you mean 'member'"),
    ],
)
def test_errors_identify_the_invalid_argument(call, error, message):
    sim = Simulation(2)
    before = sim.scenario()
    with pytest.raises(error, match=message):
        call(sim)
    assert sim.scenario() == before


def test_time_limit_cannot_depend_on_a_permanent_fault_ending():
    sim = Simulation(2)
    sim.pause("node-1", duration=1, every=5)
    with pytest.raises(ConfigError, match="pass `times`"):
        sim.expect(checks.converged(), within="1m")


def test_a_notebook_shows_the_report_in_an_isolated_frame(tmp_path):
    sim = Simulation(2, name='"><script>é')
    sim.run(1)
    sim.report(tmp_path / "report.html")
    frame = re.fullmatch(
        r'<iframe [^<>]*sandbox="allow-scripts"[^<>]* srcdoc="([^"<>]*)"></iframe>',
        sim._repr_html_(),
    )
    assert html.unescape(frame[1]) == (tmp_path / "report.html").read_text(encoding="utf-8")


def test_saving_does_not_overwrite_the_network_file(tmp_path):
    network = tmp_path / "office.yaml"
    network.write_text("loss: 1%\n")
    sim = Simulation(2, network=network)
    with pytest.raises(UsageError, match="would overwrite the input file"):
        sim.save(network)
    assert "loss: 1%" in sim.scenario()


def test_detection_check_without_a_fault_raises_a_descriptive_error():
    with pytest.raises(ConfigError, match="requires an earlier kill, pause or partition step"):
        Simulation(3).expect(checks.detected(), within="5s")


def test_a_list_of_event_kinds_is_rejected():
    with pytest.raises(UsageError, match=r"unknown kind \['member'\]"):
        Simulation(3).events(["member"])
