"""A user's policy on `sim`, in journals, and on real agents."""

import json

import pytest

from swimnomad import Cluster, Policy, run_file
from swimnomad.errors import ConfigError, UserCodeError
from swimnomad.protocol.serf.bounds import UNKNOWN_DELAY
from swimnomad.sim.rest import HORIZON
from tests.features.extensions.real_agents import ON_AGENTS, REAL

CRASH = "steps: [{at: 5s, kill: node-3}]\n"
LAN = "profile: lan, start: converged"
USUAL = """
    class Usual(Policy):
        def probe_target(self, *args): return super().probe_target(*args)
        def probe_timeout(self, *args): return super().probe_timeout(*args)
        def helpers(self, *args): return super().helpers(*args)
        def gossip_targets(self, *args): return super().gossip_targets(*args)
        def sync_targets(self, *args): return super().sync_targets(*args)
        def should_suspect(self, *args): return super().should_suspect(*args)
        def new_suspects(self, *args): return super().new_suspects(*args)
        def suspicion_timeout(self, *args): return super().suspicion_timeout(*args)
        def on_ack(self, *args): pass
        def on_message(self, *args): pass
"""
SLOW = """
    class Slow(Policy):
        seconds: Seconds = 200.0

        def suspicion_timeout(self, node, suspect, confirmations):
            return self.seconds

    class Declared(Slow):
        def extra_delay(self, nodes, probe_interval):
            return self.seconds
"""


def run(files, module, scenario, **options):
    return run_file(files(module, scenario), allow_commands=True, **options)


@pytest.mark.parametrize("cluster", ["profile: paper", "product: consul", "product: mimir"])
def test_base_class_makes_the_same_decisions_as_a_node_without_a_policy(files, tmp_path, cluster):
    def lines(policy):
        steps = "steps: [loss: {rate: 25%, transport: both}, {at: 20s, kill: node-3}]"
        scenario = f"cluster: {{nodes: 6, {cluster}, policy: {policy}}}\n{steps}\nduration: 70s"
        run(files, USUAL, scenario, journal_path=tmp_path / policy)
        _, *others = (tmp_path / policy).read_text().splitlines()
        return [line for line in others if '"fault":"boot"' not in line]

    assert lines("usual") == lines("memberlist")


def test_each_decision_changes_whom_the_node_addresses(tmp_path):
    sent = set()

    class OnlyFirst(Policy):
        def first(self, node, candidates, count):
            return candidates.where(lambda peer: peer.name.startswith("node-1")).sample(1)

        helpers = gossip_targets = sync_targets = first

        def probe_target(self, node, candidates):
            return next(iter(self.first(node, candidates, 1)), None)

        def on_message(self, node, sender, kind):
            sent.add((sender.name.split(".")[0], node.name.split(".")[0]))

    with Cluster(4, policy=OnlyFirst, start="converged") as cluster:
        cluster.event("deploy", target="node-2")
        cluster.run("1m")
    assert sent == {
        pair for n in "234" for pair in [(f"node-{n}", "node-1"), ("node-1", f"node-{n}")]
    }


@pytest.mark.parametrize("product", ["", "consul", "mimir"])
def test_policy_sees_zones_and_rtts_also_of_a_replacement(product):
    seen = {}

    class Watching(Policy):
        def on_ack(self, node, target, rtt):
            seen[target.name.split(".")[0]] = target.zone
            assert rtt >= 0.02 - 1e-9
            assert node.zone == node.name[0]

    options = {"product": product or None, "network": {"latency": "10ms"}}
    with Cluster(zones={"a": 2, "b": 1}, policy=Watching, **options) as cluster:
        cluster.replace("b-1")
        cluster.run("30s")
    assert {name: seen[name] for name in ("a-1", "a-2", "b-1-r1")} == {
        "a-1": "a",
        "a-2": "a",
        "b-1-r1": "b",
    }


def test_policy_can_start_a_suspicion_without_a_failed_probe():
    class Accusing(Policy):
        def new_suspects(self, node, candidates):
            return [peer for peer in candidates if peer.name.startswith("node-2") and peer.is_alive]

    with Cluster(3, policy=Accusing) as cluster:
        cluster.run("10s")
        assert {one["node"] for one in cluster.events("refutation")} == {"node-2"}


def test_groups_have_their_own_policies(files):
    def detection(groups):
        cluster = f"cluster: {{nodes: 6, {LAN}, policy: slow, groups: {groups}}}"
        return run(files, SLOW, f"{cluster}\n{CRASH}").detection.max_s

    assert detection("{}") > 200
    assert 50 < detection("{new: {nodes: 1, policy: {name: slow, seconds: 50s}}}") < 60
    assert detection("{old: {nodes: 1, policy: memberlist}}") < 30


def test_run_waits_for_a_slow_policy_and_ends_at_rest(files):
    scenario = f"cluster: {{nodes: 4, {LAN}, policy: slow}}\n{CRASH}expect: [converged, invariants]"
    result = run(files, SLOW, scenario)
    result.assert_passed()
    assert result.detection.count == 3


def test_run_ends_if_the_policy_never_detects_a_crash(files):
    module = "class Never(Policy):\n def should_suspect(self, node, target): return False"
    scenario = f"cluster: {{nodes: 3, {LAN}, policy: never}}\n{CRASH}expect: [converged]"
    result = run(files, module, scenario)
    assert result.outcome == "failed"
    assert UNKNOWN_DELAY < result.cluster_seconds < HORIZON


def test_bound_includes_a_declared_delay_and_is_otherwise_refused(files):
    def scenario(policy):
        expect = "expect: [{converged: true, within: bound}]"
        return f"cluster: {{nodes: 4, {LAN}, policy: {policy}}}\n{CRASH}{expect}"

    run(files, SLOW, scenario("declared")).assert_passed()
    with pytest.raises(ConfigError, match="the bound is unknown with this policy"):
        run(files, SLOW, scenario("slow"))


def test_idle_time_is_not_skipped(files):
    scenario = f"cluster: {{nodes: 3, {LAN}, policy: slow}}\nduration: 1m\nskip-idle: true"
    assert "has a policy" in run(files, SLOW, scenario).skipped.reason


@pytest.mark.parametrize(
    ("cluster", "on", "error"),
    [
        ("policy: slow", "model", "cluster.policy: not supported on model"),
        ("groups: {g: {nodes: 1, policy: slow}}", "model", "g.policy: not supported on model"),
        ("policy: slow, program: serf", "hosts", "only swimnomad's agent can follow a policy"),
        ("policy: slw", "sim", "did you mean 'slow'?"),
        ("policy: {name: slow, seconds: 5}", "sim", "cluster.policy.seconds: "),
        ("policy: {name: slow, second: 5s}", "sim", "unknown key"),
        ("policy: {name: memberlist, seconds: 5s}", "sim", "has no parameters"),
        ("overrides: {policy: slow}", "sim", "use cluster.policy"),
    ],
)
def test_invalid_policy_is_refused_with_its_line(files, cluster, on, error):
    with pytest.raises(ConfigError, match=r"s\.yaml:2: ") as raised:
        run(files, SLOW, f"cluster: {{{cluster}}}\n{CRASH}", on=on)
    assert error in str(raised.value)


@pytest.mark.parametrize(
    ("method", "answer", "error"),
    [
        ("probe_timeout", "1 / 0", 'own.py", line 3, in probe_timeout'),
        ("probe_timeout", "-1", "returned -1; expected a non-negative number of seconds"),
        ("probe_target", "args[0]", "expected one of its candidates"),
        ("gossip_targets", "None", "expected a list of candidates"),
        ("should_suspect", "None", "expected True or False"),
    ],
)
def test_exception_or_invalid_answer_is_no_verdict(files, method, answer, error):
    module = f"class Bad(Policy):\n def {method}(self, *args): return {answer}"
    with pytest.raises(UserCodeError, match="the run with seed 3 has no verdict") as raised:
        run(files, module, f"cluster: {{policy: bad}}\n{CRASH}", seed=3)
    assert error in str(raised.value)


def test_parameter_can_be_swept_and_searched(files, swimnomad):
    expect = "expect: [{detected: true, within: 30s}]"
    files(
        SLOW, f"cluster: {{nodes: 3, {LAN}, policy: {{name: slow, seconds: 4s}}}}\n{CRASH}{expect}"
    )
    words = ("sweep", "s.yaml", "--allow-commands", "--jobs", "1", "--cache-dir", "cache")
    done = swimnomad(*words, "--limit", "cluster.policy.seconds=1s..100s", "--json", "-")
    (limit,) = json.loads(done.out)["limits"]
    assert 20 <= int(limit["passing"].removesuffix("s")) < 30


def test_journal_names_the_policy_and_loads_it_only_on_request(files, swimnomad, tmp_path):
    module = f"{SLOW}    open('executed', 'w').close()\n"
    scenario = f"cluster: {{nodes: 3, policy: {{name: slow, seconds: 9s}}}}\n{CRASH}"
    run(files, module, scenario, journal_path="j")
    text = (tmp_path / "j").read_text()
    assert json.loads(text.partition("\n")[0])["journal"] == 12
    assert "suspicion_timeout(" not in text
    assert str(tmp_path) not in text
    assert ": equal" in swimnomad("replay", "j", "--node", "node-1", "--module", "own.py").out
    files(module.replace("return self.seconds\n\n", "return 2.0\n\n"))
    changed = swimnomad("replay", "j", "--node", "node-1", "--module", "own.py")
    assert changed.status == 1
    assert "own.py has changed since the journal was written" in changed.out
    (tmp_path / "executed").unlink()
    source = json.dumps("open('executed', 'w').close()")
    (tmp_path / "j").write_text(text.replace('"digest":', f'"source":{source},"digest":'))
    swimnomad("replay", "j", "--node", "node-1").assert_usage_error("'Slow'", "--module")
    assert swimnomad("replay", "j", "--packets").status == 0
    assert not (tmp_path / "executed").exists()


on_real_agents = pytest.mark.parametrize(
    "on",
    [
        "live",
        pytest.param("hosts", marks=pytest.mark.needs("namespaces", "tun", "ip", "nft")),
    ],
)


@pytest.mark.live
@pytest.mark.real_clock
@on_real_agents
def test_real_agents_run_the_policy_with_its_zones(files, on):
    result = run(files, REAL, ON_AGENTS, on=on)
    result.assert_passed()
    assert 0.9 < result.figures["longest"] < 2.5  # The profile's own timeout is 3 s.


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize("method", ["should_suspect", "on_message"])  # After and during the start.
@on_real_agents
def test_exception_on_a_real_agent_is_no_verdict(files, on, method):
    module = f"class Bad(Policy):\n def {method}(self, *args): return 1 / 0"
    scenario = "cluster: {nodes: 3, policy: bad}\nsteps: [kill: node-3]\nexpect: [flaps: 0]"
    with pytest.raises(UserCodeError, match="seed 1 has no verdict, because on node-") as raised:
        run(files, module, scenario, on=on)
    assert raised.value.traceback.startswith("Traceback")
    assert raised.value.traceback.endswith("ZeroDivisionError: division by zero")


class Failing(Policy):
    def should_suspect(self, node, target):
        raise ValueError("mine")


@pytest.mark.live
@pytest.mark.real_clock
def test_script_gets_the_exception_of_a_real_agent():
    def script():
        with Cluster(3, on="live", policy=Failing, seed=4) as cluster:
            cluster.kill("node-3")
            cluster.run("1m")

    with pytest.raises(UserCodeError, match=r"(?s)seed 4 has no verdict.*ValueError: mine"):
        script()
