"""Built-in scenarios with another size or product than they are written for."""

import random

import pytest

from swimnomad.errors import UsageError
from swimnomad.features.apps.with_app import with_app
from swimnomad.scenario.files.loader import load_scenario, read_adaptation, read_tree
from swimnomad.scenario.files.shipped import find_scenario, library_folder, scenario_names
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.initial_conditions import JOINS_SKIPPED
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.settings import parse_setting
from tests.cli.cli_support import CommandLine

NAMES = [name for name in scenario_names() if "/" not in name]
VARIANTS = ("3", "30", "consul", "nomad", "serf")
SMALL = [name for name in NAMES if "Backends: model" not in find_scenario(name).read_text()]
SAMPLE = random.Random(1).sample([(name, variant) for name in SMALL for variant in VARIANTS], 12)
NEED = "this scenario needs|has no setting|is not a simulated setting|servers"


def adapted(name, *settings):
    parsed = list(map(parse_setting, settings))
    grid = Grid(find_scenario(name), parsed)
    return grid.scenario(next(iter(grid)))


def setting_of(variant):
    return f"cluster.{'nodes' if variant.isdecimal() else 'product'}={variant}"


def is_documented_failure(name, variant):
    lines = (library_folder() / "README.md").read_text(encoding="utf-8").splitlines()
    entries = (line.partition(":")[0] for line in lines if line.startswith(f"- `{name}` with "))
    return any(variant in entry.lower().replace(",", "").split() for entry in entries)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "variant"), SAMPLE)
def test_variant_passes_or_is_refused_or_has_a_documented_reason(name, variant):
    try:
        scenario = adapted(name, setting_of(variant))
    except UsageError:
        pytest.ExceptionInfo.from_current().match(NEED)
    else:
        assert run_scenario(scenario, 1, NO_JOURNAL).passed != is_documented_failure(name, variant)


def test_every_built_in_scenario_adapts():
    assert [name for name in NAMES if read_adaptation(read_tree(find_scenario(name))) is None] == []


@pytest.mark.parametrize(
    "command",
    [
        "kill-one -n 100",
        "kill-one --product nomad",
        "leave-gracefully -n 3",
        pytest.param("partition-heal --set cluster.nodes=50", marks=pytest.mark.slow),
        pytest.param("leader-killed --product consul", marks=pytest.mark.slow),
    ],
)
def test_first_change_passes(command, capsys, monkeypatch):
    outcome = CommandLine(capsys, monkeypatch)("run", *command.split())
    assert outcome.status == 0, outcome.out + outcome.err


def test_written_size_changes_nothing():
    name = "partition-heal"
    assert adapted(name, "cluster.nodes=10") == load_scenario(find_scenario(name))


def test_limits_follow_the_size_but_not_overrides_or_given_values():
    def limit(*settings):
        return adapted("kill-one", "cluster.nodes=1000", *settings).expect[0].within

    assert limit() == limit("cluster.overrides.suspicion_mult=20") == 91
    assert limit("expect[0].within=35s") == 35


def test_joins_are_skipped_with_a_note_unless_they_are_asked_for():
    large = adapted("kill-one", "cluster.nodes=100")
    for scenario, skips in (
        (large, True),
        (adapted("kill-one", "cluster.nodes=5,100"), True),
        (adapted("kill-one", "cluster.nodes=30"), False),
        (adapted("kill-one", "cluster.nodes=100", "cluster.start=empty"), False),
        (with_app(large, "shop:main", ""), False),
    ):
        assert (scenario.cluster.start == "converged") == (JOINS_SKIPPED in scenario.notes) == skips


def test_zones_and_groups_keep_their_proportions():
    assert list(adapted("zone-loss", "cluster.nodes=31").cluster.zones.values()) == [11, 10, 10]
    partition = adapted("leave-during-partition", "cluster.nodes=30").steps[0].args
    assert (len(partition.side), len(partition.against)) == (15, 15)


@pytest.mark.parametrize(
    ("name", "variant", "need"),
    [
        ("force-leave", "3", "at least 4 nodes"),
        ("force-leave-peer", "3", "at least 5 nodes, because a quorum"),
        ("recorded-transitions", "30", "exactly 3 nodes"),
        ("clients-cut-off", "consul", "the product nomad"),
    ],
)
def test_refusal_says_what_the_scenario_needs(name, variant, need):
    with pytest.raises(UsageError, match=f"this scenario needs {need}"):
        adapted(name, setting_of(variant))


def test_file_without_adapt_keeps_its_limits_and_joins(tmp_path):
    path = tmp_path / "plain.yaml"
    path.write_text(find_scenario("kill-one").read_text().replace("adapt: {}\n", ""))
    scenario = Grid(path, [parse_setting("cluster.nodes=100")]).scenario(["100"])
    assert (scenario.expect[0].within, scenario.cluster.start) == (35, "empty")


def test_large_rollout_keeps_its_number_of_batches_and_says_so():
    sampled = adapted("rolling-restart", "cluster.nodes=300")
    assert len(sampled.steps[0].args.target) == 5
    assert "only the first 5 of 300 nodes" in " ".join(sampled.notes)
    batched = adapted("encryption-rollout", "cluster.nodes=300")
    assert [step.args.batch for step in batched.steps] == [30, 30, 30]
    assert " ".join(batched.notes).count("30 nodes at a time") == 1


@pytest.mark.parametrize(
    "settings", [["cluster.nodes=100"], ["cluster.nodes=300", "steps[0].rolling.batch=1"]]
)
def test_rollout_covers_all_nodes_if_it_is_small_or_its_steps_are_set(settings):
    assert adapted("rolling-restart", *settings).steps[0].args.target == ("*",)


def test_larger_cluster_runs_until_its_next_push_pull():
    large = adapted("stale-alive", "cluster.nodes=300")
    assert large.duration > large.cluster.bound(300).push_pull
    assert adapted("stale-alive", "cluster.nodes=6").duration == 0
