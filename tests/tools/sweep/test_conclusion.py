"""The conclusion of a sweep, its ranking and its trade-off chart."""

import csv
import json
import re
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from swimnomad.scenario.facts.flaps import Flap
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.outcomes import Outcomes, summary_rows
from swimnomad.tools.sweep.page import sweep_page
from swimnomad.tools.sweep.settings import parse_setting
from swimnomad.tools.sweep.tradeoff import tradeoff_chart
from tests.cli.cli_support import CommandLine
from tests.figures import with_fields
from tests.tools.report.page_reader import PageReader
from tests.tools.report.results import UNDECIDED, result

GC_PAUSE = """\
description: A GC pause of 8 s on one node every minute.
cluster: {nodes: 10, profile: lan}
steps:
  - repeat:
      times: 5
      every: 1m
      steps:
        - pause: node-3
        - {after: 8s, resume: node-3}
expect:
  - {false-positives: 0, always: true}
"""
SLOW_DISK = """\
cluster: {nodes: 3, product: consul, raft: true}
steps:
  - {after: leader, write: {rate: 5, for: 14s}}
  - {after: 2s, disk: {target: leader, slow: 2s}, id: slow}
  - {after: 10s, heal: slow}
"""
ZONES = """\
cluster: {product: consul, zones: {a: 2, b: 1}, servers: 3}
steps:
  - {after: leader, write: {rate: 10, for: 90s}}
  - {after: 20s, kill: a}
"""
OVERLAPPING_FAULTS = """\
cluster: {nodes: 5, start: ready, product: consul, raft: true}
steps:
  - {at: 0.50s, id: writes, write: {rate: 2, for: 32s}}
  - {at: 2.39s, id: f0, kill: {target: node-1, for: 8.61s}}
  - {at: 7.54s, id: f1, kill: {target: node-4, for: 18.16s}}
  - {at: 11.99s, id: f2, starve: {target: node-5, delay: {uniform: [100ms, 2.88s]}, for: 17.51s}}
  - {at: 17.09s, id: news, event: news}
duration: 42s
"""
KEY = "cluster.overrides.suspicion_mult"
HEADINGS = {KEY: "suspicion_mult"}


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    Path("gc.yaml").write_text(GC_PAUSE)


@pytest.fixture
def swimnomad(capsys, monkeypatch):
    return CommandLine(capsys, monkeypatch)


def words(text):
    return " ".join(text.split())


def run(*, flaps=0, last=None, passed=True, outage=None, recovered=True, **fields):
    """Return a made-up run. With an `outage` in seconds, it has Raft and writes."""
    if outage is not None:
        fields |= {
            "recovered": recovered,
            "lost_quorum": not recovered,
            "leader_changes": int(recovered and outage > 0),
            "leaderless_s": outage,
            "leaderless_is_lower_bound": not recovered,
            "write_outage_s": outage,
            "write_outage_count": int(outage > 0),
            "write_outage_total_s": outage,
            "write_outage_is_lower_bound": not recovered,
        }
    return with_fields(result(0, last=last, passed=passed), flaps=flaps, **fields)


def outcomes_of(*rows):
    """Return the outcomes of one combination for each list of runs, from suspicion_mult=1 up."""
    values = ",".join(str(number + 1) for number in range(len(rows)))
    grid = Grid(Path("gc.yaml"), [parse_setting(f"{KEY}={values}")])
    outcomes = Outcomes(grid, range(max(map(len, rows))))
    for place, runs in enumerate(rows):
        for seed, one in enumerate(runs):
            outcomes.add(place, replace(one, seed=seed))
    return outcomes


def table_of(*runs, seeds=20):
    return outcomes_of(*([one] * seeds for one in runs)).table()


def conclusion_of(table):
    return [sentence.replace("suspicion_mult=", "#") for sentence in table.conclusion]


def chart_points(table):
    """Return the class of each combination's point, by its value."""
    chart = tradeoff_chart(table, HEADINGS, {})
    marks = [] if chart is None else chart.findall("svg[1]/g[circle]")
    return {
        re.match(r"suspicion_mult (\d+)", mark.findtext("title"))[1]: mark.find("circle").get(
            "class"
        )
        for mark in marks
    }


def test_clusters_that_lose_a_zone_and_die_are_the_worst(swimnomad):
    Path("zones.yaml").write_text(ZONES)
    layouts = "{a: 2, b: 1},{a: 1, b: 1, c: 1},{a: 2, b: 2},{a: 2, b: 2, c: 1}"
    options = "--seeds", "1..4", "--jobs", "1", "--json", "out.json"
    text = words(
        swimnomad("sweep", "zones.yaml", "--set", f"cluster.zones={layouts}", *options).out
    )
    assert text.startswith(
        "The worst are zones={a: 2, b: 1} and zones={a: 2, b: 2}, where the cluster lost its quorum"
        " and never recovered in all 8 runs; the best are zones={a: 1, b: 1, c: 1} and"
    )
    assert re.search(r"in \d of \d runs, writes stopped for [\d.]+ s", text)
    assert "≥ 70." in text
    rows = json.loads(Path("out.json").read_text())["combinations"]
    assert [row["rank"] == 3 for row in rows] == [True, False, True, False]
    assert ["write_outage_s" in row["lower_bounds"] for row in rows] == [True, False, True, False]
    assert 5 < rows[1]["worst"]["write_outage_s"] < 15


@pytest.mark.slow
def test_flaps_of_a_paused_node_are_counted_apart_in_every_output(swimnomad):
    command = f"sweep gc.yaml --set {KEY}=2,4,10 --seeds 1..1 --jobs 1".split()
    outcome = swimnomad(*command, "--json", "out.json", "--csv", "out.csv")
    assert words(outcome.out).startswith(
        "The worst are suspicion_mult=2 and suspicion_mult=4, where a live but faulty node was"
        " marked failed 5 times per run, and no healthy one; the best is suspicion_mult=10"
    )
    assert max(map(len, outcome.out.splitlines())) <= 80
    combinations = json.loads(Path("out.json").read_text())["combinations"]
    table = list(csv.DictReader(Path("out.csv").read_text().splitlines()))
    each = list(csv.DictReader(swimnomad(*command, "--each-run", "--csv", "-").out.splitlines()))
    for name, counts in {
        "flaps": [5, 5, 0],
        "faulty_flaps": [5, 5, 0],
        "healthy_flaps": [0] * 3,
    }.items():
        assert [one["measures"][name]["value"] for one in combinations] == counts
        assert [float(row[name]) for row in table] == [int(row[name]) for row in each] == counts


@pytest.mark.long
def test_command_of_the_guide_shows_that_lifeguard_protects_healthy_nodes(swimnomad):
    guide = (Path(__file__).parents[3] / "docs/how-to/sweeps.md").read_text(encoding="utf-8")
    command = re.search(r"swimnomad (sweep detached-node .*)", guide)[1].split()
    without, with_it = swimnomad(*command, "--jobs", "1", "--json", "-").json()["combinations"]
    flaps = [one["measures"]["healthy_flaps"]["value"] for one in (without, with_it)]
    assert (with_it["rank"], flaps[0] > 3 * flaps[1]) == (1, True)


def test_slow_disk_sweep_shows_the_write_outage(swimnomad):
    Path("disk.yaml").write_text(SLOW_DISK)
    command = "sweep disk.yaml --set steps[1].disk.slow=100ms,8s --seeds 1..1 --jobs 1"
    outcome = swimnomad(*command.split(), "--csv", "out.csv")
    assert outcome.out.startswith("The worst is slow=8s, where writes stopped for 10.")
    fast, slow = csv.DictReader(Path("out.csv").read_text().splitlines())
    assert (float(fast["leader_changes"]), float(fast["leaderless_s"])) == (0, 0)
    assert float(slow["leader_changes"]) == 0
    assert float(fast["write_outage_s"]) < 1 < float(slow["write_outage_s"])


def test_sweep_with_skip_idle_reports_the_skipped_time(swimnomad):
    Path("idle.yaml").write_text("cluster: {nodes: 3, start: converged}\nduration: 10m")
    command = f"sweep idle.yaml --set {KEY}=4 --seeds 1..1 --jobs 1 --skip-idle --json -"
    table = swimnomad(*command.split()).json()
    assert table["combinations"][0]["measures"]["skipped_s"]["value"] > 500
    assert "computed" in table["skipping"]


def test_old_cached_results_are_not_read_as_zero_flaps(swimnomad, monkeypatch):
    Path("gc.yaml").write_text(GC_PAUSE.replace("times: 5", "times: 1").replace("s: 10", "s: 3"))
    command = (
        f"sweep gc.yaml --set {KEY}=2 --seeds 1..1 --jobs 1 --cache-dir cache --json -".split()
    )
    with monkeypatch.context() as older:
        older.setattr("swimnomad.tools.sweep.store.simulation_version", lambda: b"older")
        swimnomad(*command)
    with closing(sqlite3.connect("cache/runs.sqlite")) as cache, cache:
        assert cache.execute("update runs set result = json_remove(result, '$.flaps')").rowcount
    assert swimnomad(*command).json()["combinations"][0]["measures"]["flaps"]["value"] == 1


def test_detection_is_given_for_the_median_and_the_worst_run():
    fast, slow = ([run(last=first + seed) for seed in range(20)] for first in (1.0, 11.0))
    table = outcomes_of(fast, slow).table()
    assert conclusion_of(table) == [
        "The worst is #2, where a crash was detected after 20 s in the median run, and 30 s in the"
        " worst; the best is #1, where a crash was detected after 10 s in the median run, and 20 s"
        " in the worst."
    ]
    assert "p99" not in PageReader(sweep_page(table, HEADINGS, {}, "again")).text


def test_milder_harm_decides_among_the_best():
    table = table_of(run(flaps=4, last=3.0), run(last=9.0), run(last=6.0))
    first, second = conclusion_of(table)
    assert first == (
        "The worst is #1, where a healthy node was marked failed 4 times per run; the best are #2"
        " and #3, where no healthy node was marked failed."
    )
    assert re.fullmatch("Among the best, first place goes to #3, .* last place to #2, .*", second)
    assert [(one.rank, one.worse_in) for one in table.combinations] == [
        (3, "healthy_flaps"),
        (2, "detection_p99_s"),
        (1, None),
    ]


def test_flap_of_a_faulty_node_is_less_harmful_than_one_of_a_healthy_node():
    starved = Flap("node-1", 1.0, 2.0, 1, 4, "node-2", "starve", fault_node="node-1")
    table = table_of(run(flaps=9, flap_episodes=(starved,) * 9), run(flaps=1))
    assert [one.rank for one in table.combinations] == [1, 2]


def test_only_a_combination_that_is_better_in_nothing_ranks_behind_a_trade_off():
    costs = (3.0, 9000), (9.0, 1000), (9.0, 9000)
    table = table_of(*(run(last=last, bytes=sent) for last, sent in costs))
    assert [combination.rank for combination in table.combinations] == [1, 1, 3]
    assert conclusion_of(table)[0] == (
        "The choice is a trade-off: #1 for faster detection; #2 for less traffic."
    )


def test_shared_failure_leads_the_first_sentence():
    table = table_of(run(passed=False, last=3.0), run(passed=False, last=9.0))
    assert table.conclusion[0].startswith(
        "Whatever the settings, `detected` failed in all 40 runs;"
    )


def test_equal_totals_do_not_hide_a_difference_in_the_longest_outage():
    split_up = with_fields(run(outage=10.0), write_outage_s=4.0, write_outage_count=3)
    (sentence,) = conclusion_of(table_of(split_up, run(outage=10.0)))
    assert sentence.startswith("With #2, writes stopped for 10 s in the median run")
    assert "; with #1, the longest write outage lasted 4 s in the median run" in sentence


def test_equal_means_do_not_hide_a_difference_in_the_median_time_without_a_leader():
    rows = [[run(leaderless_s=gap) for gap in gaps] for gaps in ((1.0, 1.0, 10.0), (4.0,) * 3)]
    (sentence,) = conclusion_of(outcomes_of(*rows).table())
    assert sentence.startswith("With #2, the longest time without a leader was 4 s in the median")


def test_outage_quoted_for_all_settings_is_that_of_every_row(swimnomad):
    Path("faults.yaml").write_text(OVERLAPPING_FAULTS)
    options = "--set cluster.overrides.raft_multiplier=1,5 --seeds 1..6 --jobs 1 --json -"
    table = swimnomad("sweep", "faults.yaml", *options.split()).json()
    low, high = sorted(row["measures"]["write_outage_s"]["value"] for row in table["combinations"])
    (sentence,) = (one for one in table["conclusion"] if re.search("outage|writes stopped", one))
    assert not sentence.startswith("Whatever the settings") or high <= 1.1 * low


@pytest.mark.parametrize(
    ("setting", "timings"),
    [
        ("cluster.nodes=3,5", "the local profile"),
        ("cluster.profile=local,lan", "the local profile and the lan profile"),
        ("cluster.product=consul", "Consul's lan profile"),
    ],
)
def test_text_and_page_name_the_profile_or_product(swimnomad, setting, timings):
    Path("kill.yaml").write_text("steps: [{after: converged, kill: node-1}]")
    options = "--seeds", "1..1", "--jobs", "1", "--report", "out"
    outcome = swimnomad("sweep", "kill.yaml", "--set", setting, *options)
    sentence = f"The timings are based on {timings}."
    assert sentence in words(outcome.out)
    assert sentence in PageReader(Path("out/index.html").read_text()).text


def test_dead_clusters_are_not_ranked_or_praised():
    table = table_of(run(outage=9.0, recovered=False), run(outage=70.0, recovered=False, flaps=1))
    assert [one.rank for one in table.combinations] == [1, 1]
    assert table.conclusion[0] == (
        "Whatever the settings, the cluster lost its quorum and never recovered in all 40 runs."
    )
    assert "best" not in " ".join(table.conclusion)


def test_outage_that_had_not_ended_stays_a_lower_bound():
    ended = run(outage=5.0)
    unended = with_fields(ended, write_outage_is_lower_bound=True)
    table = outcomes_of([ended] * 9 + [unended], [run(outage=0.0)] * 10).table()
    assert "at least 5 s in the median run, and at least 5 s in the worst" in table.conclusion[0]
    assert table.combinations[0].cell("write_outage_s") == ["≥ 5.00 s", "–", "worst ≥ 5.00 s"]
    assert next(summary_rows(table))["write_outage_unended"] == 0.1


def test_what_did_not_happen_is_left_out():
    table = table_of(run(), run())
    assert table.conclusion == ("No harm was observed in 40 runs.",)
    assert table.shown == []


def test_combination_without_raft_has_no_leader_metrics():
    outcomes = outcomes_of([run()] * 20, [run(outage=1.5)] * 20)
    rows = [(row["leader_changes"], row["leaderless_s"]) for row in outcomes.rows()]
    assert (rows[0], rows[-1]) == ((None, None), (1, 1.5))
    page = sweep_page(outcomes.table(), HEADINGS, {}, "again")
    assert "never" not in PageReader(page).text.partition("Repeat:")[2]


def test_conclusion_warns_of_too_few_seeds():
    assert "may be due to chance" in table_of(run(flaps=1), run(), seeds=1).conclusion[1]


def test_page_starts_with_conclusion_and_tradeoff_and_omits_zero_charts():
    rows = (4, 3.0), (1, 4.0), (0, 6.0), (0, 9.0), (0, None)
    runs = [run(flaps=flaps, last=last) for flaps, last in rows]
    table = table_of(*runs, run(last=1.0, passed=False))
    html = sweep_page(table, HEADINGS, {}, "again")
    marks = ("The worst is", 'class="tradeoff"', "Repeat:", 'id="healthy_flaps"')
    assert sorted(marks, key=html.index) == list(marks)
    plain = dict.fromkeys("124", "plain")
    assert chart_points(table) == {**plain, "3": "optimal", "6": "harmful"}
    page = PageReader(html)
    assert "Not shown, because the crash was not detected: 1." in page.text
    charted = [one["id"] for one in page.named("section")]
    assert charted == ["healthy_flaps", "detection_p99_s", "detection_p50_s"]


def test_curves_are_scaled_to_their_values_without_intervals():
    table = table_of(run(last=3.0), run(last=9.0), seeds=2)
    page = PageReader(sweep_page(table, HEADINGS, {}, "again"))
    low, high = (point.split(",")[1] for point in page.named("polyline")[0]["points"].split())
    assert float(low) > float(high)


RUNS = st.builds(
    run,
    flaps=st.integers(0, 3),
    last=st.sampled_from([None, 3.0, 3.2, 9.0]),
    passed=st.sampled_from([True, True, False]),
    outage=st.sampled_from([0.0, 2.0, 2.1, 70.0]),
    recovered=st.sampled_from([True, True, False]),
    convergence_s=st.sampled_from([0.0, 0.0, 0.0, None]),
    bytes=st.sampled_from([1000, 9000]),
).filter(lambda one: one.recovered or one.write_outage_s)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=150)
@given(st.lists(st.lists(RUNS, min_size=1, max_size=3), min_size=2, max_size=5))
def test_all_outputs_agree_on_the_ranking_and_never_prefer_a_dead_cluster(rows):
    table = outcomes_of(*rows).table()
    ranks = {
        one["settings"][KEY]: one["rank"] for one in json.loads(table.to_json())["combinations"]
    }
    assert [row["rank"] for row in summary_rows(table)] == list(ranks.values())
    cells = re.findall(r'data-name="rank">(\d+)<', sweep_page(table, HEADINGS, {}, "again"))
    assert list(map(int, cells)) == list(ranks.values())

    first = conclusion_of(table)[0]
    found = re.search(r"worst (?:is|are) (.*?), where .*; the \D*(#.*?), where", first)
    if "trade-off" in first:
        assert not found
        assert list(ranks.values()).count(1) > 1
    else:
        assert bool(found) == (len(set(ranks.values())) > 1)
    if found:
        worst, best = (
            [ranks[one] for one in re.findall(r"#(\d)", part)] for part in found.groups()
        )
        assert max(best) < min(worst)
        assert "others" in found[2] or min(best) == 1
        assert "others" in found[1] or max(worst) == max(ranks.values())

    dead = {
        str(place): sum(not one.recovered for one in runs) / len(runs)
        for place, runs in enumerate(rows, 1)
    }
    assert all(
        ranks[one] > ranks[other] for one in dead for other in dead if dead[one] > dead[other]
    )
    points = chart_points(table)
    for value, kind in points.items():
        assert (kind == "optimal") == (ranks[value] == 1 and not dead[value])
        assert kind == "harmful" or not dead[value]


def test_unknown_runs_rank_between_passed_and_failed_ones():
    table = table_of(run(passed=False), run().with_checks(UNDECIDED), run(flaps=1))
    assert [(one.rank, one.worse_in) for one in table.combinations] == [
        (3, "failed"),
        (2, "unknown"),
        (1, None),
    ]
