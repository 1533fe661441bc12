"""A user's steps."""

import json

import pytest

from swimnomad import Actions, Cluster, NodeNames, Seconds, run_file, step, steps
from swimnomad.errors import ConfigError, UserCodeError

MODULE = """
    @step
    def flap(cluster: Actions, nodes: NodeNames, times: int = 2):
        for _ in range(times):
            cluster.pause(nodes)
            cluster.run(round(cluster.random.uniform(1, 2), 3))
            cluster.resume(nodes)
            cluster.run(until=checks.converged())
"""
CLUSTER = "cluster: {nodes: 5, start: converged}\n"


def run(files, module, scenario, on="sim", seed=1):
    return run_file(files(module, CLUSTER + scenario), on, seed, allow_commands=True)


def test_step_is_repeatable_and_depends_on_the_seed(files):
    first, again, other = (run(files, MODULE, "steps: [flap: random 2]", seed=n) for n in (1, 1, 2))
    assert first.journal_sha256 == again.journal_sha256 != other.journal_sha256
    assert "paused " in " ".join(first.notes)


GOSSIP, RAFT = "{nodes: 5, start: converged}", "{nodes: 3, raft: true, start: ready}"
MIMIR = "{zones: {a: 2, b: 2, c: 2}, product: mimir, start: converged}"
ACTIONS = [
    (GOSSIP, "start(1)", "start: 1"),
    (GOSSIP, "tags('node-2', set={'a': 'b'})", "tags: {target: node-2, set: {a: b}}"),
    (GOSSIP, "kill('node-2', duration=20)", "kill: {target: node-2, for: 20s}"),
    (GOSSIP, "churn(duration=30)", "churn: {for: 30s}"),
    (GOSSIP, "replace('node-2')", "replace: node-2"),
    (GOSSIP, "leave('node-2')", "leave: node-2"),
    (
        GOSSIP,
        "starve('node-2', duration=9, cpu='1%')",
        "starve: {target: node-2, for: 9s, cpu: 1%}",
    ),
    (GOSSIP, "loss('20%', duration=9, id='a')", "{loss: {rate: 20%, for: 9s}, id: a}"),
    (GOSSIP, "event('deploy')", "event: deploy"),
    (GOSSIP, "query('load')", "query: load"),
    (GOSSIP, "rollout('*')", "rollout: '*'"),
    (RAFT, "kill('leader')", "kill: leader"),
    (RAFT, "write(3)", "write: 3"),
    (RAFT, "rollout('*')", "rollout: '*'"),
    (RAFT, "transfer_leadership('follower')", "transfer-leadership: follower"),
    (MIMIR, "broadcast(rate=5, duration=4)", "broadcast: {rate: 5, for: 4s}"),
    (MIMIR, "rollout('*')", "rollout: '*'"),
]


def result_fields(files, cluster, call, entry, on):
    scenario = f"cluster: {cluster}\nsteps: [{entry}]\nduration: 2m"
    path = files(f"@step\ndef own(cluster): cluster.{call}", scenario)
    text = run_file(path, on, allow_commands=True).to_json()
    return json.loads(text.replace(b'"step":"1.1"', b'"step":"1"')) | {"wall_seconds": 0}


@pytest.mark.parametrize(("cluster", "call", "plain"), ACTIONS)
def test_action_does_the_same_as_its_step_in_a_file(files, cluster, call, plain):
    own, usual = (result_fields(files, cluster, call, entry, "sim") for entry in ("own", plain))
    assert own == usual


@pytest.mark.slow
@pytest.mark.parametrize(("cluster", "call", "plain"), ACTIONS)
def test_model_runs_an_action_like_its_step_or_refuses_it(files, cluster, call, plain):
    try:
        usual = result_fields(files, cluster, call, plain, "model")
    except ConfigError:
        usual = None
    if usual is None or call.startswith(("start", "replace", "tags")):
        with pytest.raises((ConfigError, UserCodeError), match="model"):
            result_fields(files, cluster, call, "own", "model")
    else:
        own = result_fields(files, cluster, call, "own", "model")
        assert own.pop("bytes") == pytest.approx(usual.pop("bytes"), rel=0.001)
        assert own == usual


@pytest.mark.parametrize("on", ["sim", pytest.param("model", marks=pytest.mark.slow)])
def test_step_runs_in_the_background_and_selects_nodes_for_a_check(files, on):
    scenario = """
steps:
  - {flap: {nodes: node-2, times: 3}, id: slow, background: true}
  - {after: 500ms, kill: node-5}
expect: [{status: {of: of slow, as: alive}}, {status: {of: node-5, as: failed}}]
"""
    run(files, MODULE, scenario, on).assert_passed()


def test_failed_action_fails_the_step_and_ends_the_function(files, tmp_path):
    module = """
        @step
        def wrong(cluster):
            try:
                cluster.resume("node-1")
                open("continued", "w").close()
            except Exception:
                open("caught", "w").close()
            finally:
                open("ended", "w").close()
                cluster.kill("node-2")
    """
    result = run(files, module, "steps: [wrong]")
    assert result.checks[0].name == "step 1, step 1 (resume)"
    assert (result.outcome, result.failed_members) == ("failed", 0)
    assert [(tmp_path / name).exists() for name in ("continued", "caught", "ended")] == [0, 0, 1]


@pytest.mark.parametrize(
    ("call", "on", "error"),
    [
        ("kill('node-9')", "sim", "unknown target 'node-9'"),
        ("kill('node-1', background=True)", "sim", "background: allowed only"),
        ("pause('node-1', duration=1, every=5)", "sim", "needs `times`"),
        ("run('8d')", "sim", "duration"),
        pytest.param("corrupt('5%')", "model", "not supported on model", marks=pytest.mark.slow),
    ],
)
def test_invalid_action_shows_its_line(files, call, on, error):
    with pytest.raises(UserCodeError, match=r'own\.py", line 3, in x') as raised:
        run(files, f"@step\ndef x(cluster): cluster.{call}", "steps: [x]", on)
    assert error in str(raised.value)


@step
def outage(cluster: Actions, nodes: NodeNames, lasting: Seconds = 1.0) -> None:
    cluster.kill(nodes)
    cluster.run(lasting)
    cluster.restart(nodes)


def test_script_runs_a_step_alone_and_in_a_loop():
    with Cluster(4) as cluster:
        start = cluster.now
        assert cluster.do(outage(("node-2",), lasting=20)).nodes == ("node-2",)
        assert cluster.now == pytest.approx(start + 20)
        cluster.rolling([outage(("each",))], wait=5)
        cluster.do(steps.heal())
        assert len([one for one in cluster.events("step") if one["status"] == "kill"]) == 5
        assert "outage: {nodes: node-2, lasting: 20s}" in cluster.scenario()
