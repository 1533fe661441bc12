"""Named groups, steady replacements and freed addresses, on both simulators."""

import re
from collections import Counter

import pytest

from swimnomad.errors import ConfigError
from swimnomad.protocol.cluster_events import LifeChanged
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.targets import matching

on_both = pytest.mark.parametrize("on", ["sim", "model"])
CONSUL = "product: consul, start: converged"


def run(text, on="sim", seed=1):
    """Return the result, and the time, the node and the new state of each change of a process."""
    events = []
    options = RunOptions(on=on, has_journal=False, watched_by=events.append)
    result = run_scenario(load_text(text, on), seed, options)
    return result, [(e.time, e.node, e.life) for e in events if isinstance(e, LifeChanged)]


def members_of(cluster, group):
    places = load_text(f"cluster: {{{cluster}}}").cluster.node_places
    return matching(group, places, places)


def test_group_takes_the_last_free_nodes_of_its_zones_in_turn() -> None:
    cluster = (
        "zones: {a: 4, b: 4, c: 2}, groups: {spot: {nodes: 30%}, small: {nodes: 3, zones: [a, b]}, "
        "first: {nodes: '*-1'}}"
    )
    assert members_of(cluster, "spot") == ["a-4", "b-4", "c-2"]
    assert members_of(cluster, "small") == ["a-2", "a-3", "b-3"]
    assert members_of(cluster, "first") == ["a-1", "b-1", "c-1"]


@pytest.mark.parametrize("key", ["zones", "regions"])
def test_nodes_of_a_single_zone_or_region_have_its_name(key) -> None:
    assert members_of(f"{key}: {{az-a: 2}}", "*") == ["az-a-1", "az-a-2"]


def test_groups_and_rates_survive_saving() -> None:
    scenario = load_text(
        "cluster: {product: consul, groups: {g: {nodes: 40%, tags: {a: b}, cpu: 2%, "
        "overrides: {gossip_interval: 1s}}, h: {nodes: 1}}}\n"
        "steps: [replace: {target: g, rate: 0.5, for: 4s, address: same}]"
    )
    assert load_text(to_yaml(scenario)) == scenario


@pytest.mark.parametrize(
    ("groups", "message"),
    [
        ("g: {nodes: 7}", "groups.g.nodes: expected 1 to 6 nodes, got 7"),
        ("g: {nodes: 0%}", "groups.g.nodes: expected 1 to 6 nodes, got 0"),
        ("g: {nodes: 5}, h: {nodes: 2}", "groups.h.nodes: expected 1 to 1 nodes, got 2"),
        ("g: {nodes: a-1}, h: {nodes: a}", "a-1 is already in the group g"),
        ("g: {nodes: c-*}", "groups.g.nodes: matches no node"),
        ("g: {nodes: 1, zones: [c]}", "groups.g.zones: unknown zone 'c'"),
        ("a: {nodes: 1}", "'a' is already a target"),
        ("servers: {nodes: 1}", "'servers' is already a target"),
        ("g: {nodes: 1, cpu: 0%}", "groups.g.cpu: expected at least 0.1%"),
        ("g: {nodes: 1, overrides: {probe_timeout: 0s}}", "groups.g.overrides"),
        ("g: {tags: {a: b}}", "nodes is missing"),
    ],
)
def test_invalid_group_is_rejected(groups, message) -> None:
    with pytest.raises(ConfigError, match=re.escape(message)):
        load_text(f"cluster: {{zones: {{a: 3, b: 3}}, groups: {{{groups}}}}}")


@pytest.mark.parametrize(
    ("on", "text", "message"),
    [
        ("sim", "steps: [replace: {target: '*', rate: 1}]", "expected both `rate`"),
        ("sim", "steps: [replace: {target: '*', for: 1s}]", "expected both `rate`"),
        ("sim", "steps: [replace: {target: '*', rate: 0, for: 1s}]", "greater than 0"),
        ("sim", "steps: [replace: {target: '*', address: same, overlap: 1s}]", "with `overlap`"),
        ("live", "steps: [replace: {target: node-1, address: same}]", "only on sim and model"),
        ("sim", "steps: [start: {target: 1, group: g}]", "unknown group 'g'"),
        ("sim", "steps: [kill: node-1]\nexpect: [leaves-taken-for-crashes]", "leave gracefully"),
        ("live", "cluster: {groups: {g: {nodes: 1, cpu: 5%}}}", "it works on sim and model"),
        (
            "model",
            "cluster: {groups: {g: {nodes: 1, overrides: {reap_interval: 1s}}}}",
            "reap_interval: not supported on model, where nodes can differ in probe_interval",
        ),
        (
            "model",
            "cluster: {product: consul, servers: 3}\nsteps: [kill: leader]",
            "leader requires Raft, which the model lacks",
        ),
    ],
)
def test_invalid_fleet_step_is_rejected(on, text, message) -> None:
    with pytest.raises(ConfigError, match=re.escape(message)):
        load_text(text, on)


@on_both
def test_replacement_and_new_node_belong_to_the_group(on) -> None:
    _, changes = run(
        f"cluster: {{{CONSUL}, nodes: 4, groups: {{spot: {{nodes: 1}}}}}}\n"
        "steps: [replace: spot, start: {target: extra, group: spot}, kill: spot]\nduration: 10s",
        on,
    )
    assert [node for _, node, life in changes if life == "killed"] == ["node-4-r1", "extra"]


@on_both
def test_group_and_its_replacements_have_their_own_settings(on) -> None:
    def packets(overrides):
        cluster = f"{CONSUL}, nodes: 4, groups: {{g: {{nodes: 2, overrides: {{{overrides}}}}}}}"
        steps = "[replace: {target: node-4, how: kill}]"
        return run(f"cluster: {{{cluster}}}\nsteps: {steps}\nduration: 40s", on)[0].messages

    # Two nodes each send three more pings per second, and get as many more acks.
    faster = packets("probe_interval: 250ms, probe_timeout: 100ms")
    assert faster - packets("") == pytest.approx(2 * 3 * 2 * 40, rel=0.2)


@on_both
def test_tags_of_a_group_enlarge_its_messages(on) -> None:
    def size(tags):
        cluster = f"product: serf, nodes: 6, groups: {{g: {{nodes: 3, tags: {{{tags}}}}}}}"
        return run(f"cluster: {{{cluster}}}\nduration: 3s", on)[0].bytes

    assert size("key: " + "".join(f"{number:x}" for number in range(1000, 1100))) > 1.3 * size("")


@on_both
def test_cpu_limit_of_a_group_outlasts_a_restart_and_a_starvation(on) -> None:
    def close_calls(cpu):
        steps = "[restart: g, starve: {target: g, cpu: 50%, for: 1s}]"
        cluster = f"{CONSUL}, nodes: 5, groups: {{g: {{nodes: 1, cpu: {cpu}}}}}"
        return run(f"cluster: {{{cluster}}}\nsteps: {steps}\nduration: 60s", on)[0].close_calls

    assert close_calls("50%") == 0 < close_calls("0.1%")


@on_both
def test_steady_replacement_keeps_its_rate_and_continues_with_the_replacements(on) -> None:
    result, changes = run(
        f"cluster: {{{CONSUL}, nodes: 6, groups: {{g: {{nodes: 3}}}}}}\n"
        "steps: [{at: 1s, replace: {target: g, rate: 0.25, for: 16s}}]\n"
        "expect: [converged, stable-queues, leaves-taken-for-crashes: 30%]",
        on,
    )
    leaves = [(time, node) for time, node, life in changes if life == "left"]
    assert [time for time, _ in leaves] == [1, 5, 9, 13]
    assert sorted(node for _, node in leaves[:3]) == ["node-4", "node-5", "node-6"]
    assert leaves[3][1] == f"{leaves[0][1]}-r1"
    assert Counter(check.outcome for check in result.checks) == {"passed": 3}


def test_rate_that_the_target_cannot_keep_fails_the_step() -> None:
    result, _ = run(
        f"cluster: {{{CONSUL}}}\nsteps: [replace: {{target: node-5, rate: 2, for: 1s}}]"
    )
    assert not result.passed
    assert "node-5 is due again before its replacement has ended" in result.checks[0].measured


@on_both
def test_new_node_at_a_freed_address_answers_the_reconnects_to_the_old_one(on) -> None:
    def result(address):
        cluster = "product: serf, nodes: 3, start: converged, overrides: {reconnect_interval: 1s}"
        step = f"replace: {{target: node-3, how: kill, address: {address}}}"
        return run(
            f"cluster: {{{cluster}}}\nsteps: [{step}]\nexpect: [converged]\nduration: 90s", on
        )

    (same, _), (new, _) = result("same"), result("new")
    assert (same.passed, same.failed_members) == (True, 1)
    assert same.bytes > 1.15 * new.bytes


@on_both
def test_leaves_that_peers_miss_fail_the_check(on) -> None:
    steps = "[partition: node-2, leave: node-4]"
    text = f"cluster: {{{CONSUL}, nodes: 4}}\nsteps: {steps}\n"
    text += "expect: [leaves-taken-for-crashes: 10%]\n"
    assert not run(text + "duration: 5s", on)[0].passed  # node-2 has not noticed the leave yet.
    result, _ = run(text + "duration: 100s", on)
    assert result.checks[0].outcome == "failed"
    assert result.checks[0].measured == "33.3% of the peers took a leave for a crash (limit 10%)"


def test_servers_are_members_on_the_model_and_the_result_says_so() -> None:
    cluster = "product: consul, nodes: 5, servers: 2, start: ready"
    result, changes = run(f"cluster: {{{cluster}}}\nsteps: [kill: servers]\nduration: 2s", "model")
    assert [node for _, node, life in changes if life == "killed"] == ["node-1", "node-2"]
    assert "the model does not simulate Raft" in " ".join(result.notes)
    assert "leader" not in " ".join(result.summary)


@on_both
@pytest.mark.parametrize(("step", "status"), [("force-leave", "left"), ("prune", "none")])
def test_crashed_node_can_be_removed(on, step, status) -> None:
    result, _ = run(
        f"cluster: {{{CONSUL}, nodes: 5}}\n"
        f"steps: [kill: node-5, {{after: converged, {step}: node-5}}]\n"
        f"expect: [{{status: {{of: node-5, as: {status}}}}}, agree]\nduration: 80s",
        on,
    )
    assert result.passed


@on_both
def test_join_reunites_a_pool_and_fails_without_an_answer(on) -> None:
    cluster = "cluster: {product: memberlist, nodes: 4, start: converged}\n"
    split = "partition: {side: [node-3, node-4], for: 90s}"
    checks = "expect: [{converged: true, within: 5s, of: j}]\nduration: 100s"
    steps = f"steps: [{split}, {{at: 91s, join: {{target: node-3, to: node-1}}, id: j}}]\n"
    assert run(cluster + steps + checks, on)[0].passed
    result, _ = run(f"{cluster}steps: [kill: node-1, join: {{target: node-2, to: node-1}}]", on)
    assert "node-2 could not join" in result.checks[0].measured


@on_both
def test_change_of_tags_is_gossiped_by_every_node(on) -> None:
    def packets(steps):
        return run(f"cluster: {{{CONSUL}, nodes: 6}}\nsteps: {steps}\nduration: 5s", on)[0].messages

    # Each node sends the message four times, sometimes in a ping or an ack.
    assert 12 <= packets("[tags: {target: node-1, set: {a: b}}]") - packets("[]") <= 24


@pytest.mark.parametrize(("seconds", "outcome"), [(15, "unknown"), (60, "failed")])
def test_queue_that_grows_slowly_does_not_pass_because_its_load_is_short(seconds, outcome) -> None:
    # Only pings and acks carry the updates, so about one of them per second stays queued.
    cluster = "product: memberlist, nodes: 4, start: converged, overrides: {gossip_interval: 1h}"
    step = f"broadcast: {{rate: 1.3, size: 1000B, for: {seconds}s, target: node-1}}"
    text = f"cluster: {{{cluster}}}\nsteps: [{step}]\nexpect: [stable-queues]\nduration: 70s"
    assert run(text)[0].checks[0].outcome == outcome
