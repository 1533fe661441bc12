"""`tune` on a rollout: the search on made-up outages, and the command on the simulator."""

import json
import shlex
from functools import cache

import pytest
from msgspec.structs import replace

from swimnomad.clusters.state.namespace import NamespaceFacts, WorkloadFacts
from swimnomad.errors import OperationError
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.batch.many import Answer
from swimnomad.tools.tune.rollout_advice import advise
from swimnomad.tools.tune.rollout_search import RolloutSearch, rollout_of
from tests.cli.cli_support import CommandLine

CLUSTER = "cluster: {nodes: 3, servers: 3, product: consul}\n"
ELECTION_MAX = 15
NAMESPACE = NamespaceFacts(context="test", name="demo", time=1.0, pods=(), workloads=())
WORKLOAD = WorkloadFacts(resource="statefulset/consul", container="agent", gossip_port=8301)


@cache
def template():
    return run_scenario(load_text(f"{CLUSTER}steps: [rollout: node-1]"), has_journal=False)


class OutageEngine:
    """Gives each run the outage that `formula(rollout, overrides)` returns."""

    shares_files = True

    def __init__(self, formula):
        self._formula = formula

    def run(self, _work, jobs):
        for number, job in enumerate(jobs):
            seconds = self._formula(rollout_of(job.scenario), job.scenario.cluster.overrides)
            outage = replace(
                template().write_outages[0], outage_s=seconds, lost_quorum=seconds > ELECTION_MAX
            )
            result = replace(template(), write_outage_s=seconds, write_outages=(outage,))
            yield number, Answer(result, ())


def tune(formula, rollout="pause: 10s", *, has_min_ready=True, stop_delay=0.0, time_limit=1e6):
    scenario = load_text(f"{CLUSTER}steps: [rollout: {{{rollout}}}]")
    options = {"seed": 1, "time_limit": time_limit, "delays_readiness": not has_min_ready}
    choice = RolloutSearch(scenario, OutageEngine(formula), **options).run()
    return advise(scenario, choice, RolledWorkload(NAMESPACE, WORKLOAD, has_min_ready, stop_delay))


def patched_spec(advice):
    (command,) = advice.commands
    *words, patch = shlex.split(command)
    assert " ".join(words) == "kubectl --context=test -n demo patch statefulset/consul"
    return json.loads(patch.removeprefix("--patch="))["spec"]


def test_safe_pause_between_unsafe_ones_is_not_recommended():
    advice = tune(lambda step, _: 10 if step.pause == 30 or step.pause >= 90 else 60)
    assert patched_spec(advice) == {"minReadySeconds": 90}
    assert (advice.is_safe, advice.configuration) == (True, "")


def test_sleep_in_the_prestop_hook_counts_towards_the_pause():
    advice = tune(lambda step, _: 10 if step.pause >= 90 else 60, stop_delay=5.0)
    assert patched_spec(advice) == {"minReadySeconds": 85}


def test_readiness_is_delayed_where_min_ready_seconds_is_ignored():
    advice = tune(lambda step, _: 10 if step.ready_after >= 60 else 60, "", has_min_ready=False)
    probe = {"initialDelaySeconds": 60, "tcpSocket": {"port": 8301}}
    containers = patched_spec(advice)["template"]["spec"]["containers"]
    assert containers == [{"name": "agent", "readinessProbe": probe}]


def test_graceful_leave_comes_with_a_pause_for_the_rollout_that_enables_it():
    def formula(step, _):
        if step.how == "leave":
            return 1
        return 10 if step.pause >= 90 else 60

    advice = tune(formula)
    assert advice.configuration == "leave_on_terminate = true\n"
    assert "a pause of 90 s" in " ".join(advice.notes)
    assert patched_spec(advice) == {"minReadySeconds": 90}


def test_short_grace_period_is_extended_for_a_leave():
    advice = tune(lambda step, _: 1 if step.grace >= 30 else 60, "how: leave, grace: 2s")
    assert patched_spec(advice) == {"template": {"spec": {"terminationGracePeriodSeconds": 30}}}


def test_gossip_setting_is_changed_only_if_no_procedure_is_safe():
    def formula(safe_pause):
        return lambda step, new: 10 if "suspicion_mult" in new or step.pause >= safe_pause else 60

    assert tune(formula(240)).configuration == ""
    assert "suspicion_mult = 2" in tune(formula(1000)).configuration


def test_safe_rollout_is_kept():
    advice = tune(lambda *_: 10)
    assert advice.conclusion[0].startswith("Keep the rollout as it is")
    assert (advice.commands, advice.configuration) == ((), "")


def test_nothing_is_recommended_if_nothing_is_safe():
    advice = tune(lambda *_: 60)
    assert "No procedure was found that is safe in every run." in advice.conclusion
    assert (advice.is_safe, advice.commands, advice.configuration) == (False, (), "")


def test_search_without_time_has_no_result():
    with pytest.raises(OperationError, match="before any result"):
        tune(lambda *_: 60, time_limit=-1)


@pytest.mark.needs("time")
def test_saved_scenarios_show_the_shorter_outage(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("swimnomad.tools.tune.rollout_search.RUNS", 4)
    (tmp_path / "hasty.yaml").write_text(f"{CLUSTER}steps: [rollout: {{downtime: 8s}}]")
    outputs = ("--save", "saved", "--report", "out", "--jobs", "1")
    outcome = CommandLine(capsys, monkeypatch)("tune", "--scenario", "hasty.yaml", *outputs)
    assert outcome.status == 0, outcome
    assert "leave_on_terminate = true" in outcome.out
    assert "leave_on_terminate = true" in (tmp_path / "out/report.html").read_text()
    current, recommended = (
        run_scenario(load_scenario(tmp_path / f"saved/{name}.yaml")).write_outage_s
        for name in ("current", "recommended")
    )
    assert recommended < current / 2
