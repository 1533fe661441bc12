"""Spread and convergence over many runs, and sweeps that have no best combination."""

import csv
import json
import re
from pathlib import Path

import pytest

from swimnomad.scenario.results.result import spread_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.harm import HARMS, SEVERITY
from swimnomad.tools.batch.measures import (
    CONVERGENCE,
    DETECTION,
    EVENT_SPREAD,
    FAULTY_FLAPS,
    MEASURES,
    TRAFFIC,
    UNRECOVERED,
)
from swimnomad.tools.batch.sample import FAILED, Sample
from swimnomad.tools.sweep.conclusion import Variant, conclusion
from tests.cli.cli_support import CommandLine
from tests.scenario.gossip.runs import burst, converged, run, scenario_text
from tests.tools.report.page_reader import PageReader

EVENT = """\
cluster: {nodes: 30, profile: lan, start: converged}
steps: [{after: 1s, event: {name: x, target: node-1}}]
expect: [{event-delivered: x, within: 5s}]
duration: 3s
"""


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    Path("event.yaml").write_text(EVENT)
    Path("idle.yaml").write_text("cluster: {profile: lan, start: converged}\nduration: 30s")
    command_line = CommandLine(capsys, monkeypatch)
    return lambda command: " ".join(command_line(*command.split(), "--jobs", "1").out.split())


def test_spread_that_misses_a_node_has_no_time_for_all():
    spread = spread_of([12.0, 10.0, 11.0], 4)
    assert (spread.half_s, spread.all_s, spread.times_s[14:16]) == (1.0, None, (2.0, None))


def test_faster_and_cheaper_settings_are_a_trade_off(swimnomad):
    setting = "--set cluster.scale=0.05,1"
    text = swimnomad(f"sweep event.yaml {setting} --seeds 1..3 --csv out.csv --report out")
    assert text.startswith(
        "The choice is a trade-off: scale=0.05 for faster events; scale=1 for less traffic."
    )
    assert not re.search("best|rank", text)
    fast, slow = csv.DictReader(Path("out.csv").read_text().splitlines())
    assert 5 * float(fast["event_spread_all_s"]) < float(slow["event_spread_all_s"])
    assert "failure_spread_all_s" not in fast
    page = Path("out/index.html").read_text()
    assert page.index('id="event_spread"') < page.index('class="tradeoff"')


def test_trade_off_omits_a_setting_that_is_as_cheap_as_a_faster_one():
    def sample(detection, traffic):
        return Sample([1], lambda name: [{DETECTION: detection, TRAFFIC: traffic}.get(name, 0)])

    variants = [Variant(name, (), (name,)) for name in "abc"]
    sentences = conclusion([sample(6, 700), sample(8, 300), sample(18, 300)], variants)
    assert sentences[0].endswith("a for faster detection; b for less traffic.")


def test_many_seeds_report_the_spread(swimnomad):
    text = swimnomad("run event.yaml --seeds 1..2")
    assert "Each event reached all nodes within" in text
    assert re.search(r"event to half: 0\.\d+ s in the median run", text)


def test_report_of_a_run_draws_the_spread_that_its_check_measured(swimnomad):
    result = json.loads(swimnomad("run event.yaml --report out --json -"))
    assert result["event_spread"]["all_s"] == result["checks"][0]["after_s"]
    assert 'id="event_spread"' in Path("out/report.html").read_text()


@pytest.mark.parametrize("on", ["sim", "model"])
def test_failure_spreads_from_its_first_event(swimnomad, on):
    result = json.loads(swimnomad(f"run kill-one -n 40 --on {on} --json -"))
    spread, detection = result["failure_spread"], result["detection"]
    assert spread["nodes"] == 39
    assert spread["all_s"] - spread["half_s"] == pytest.approx(
        detection["max_s"] - detection["p50_s"], abs=1e-5
    )


def test_sizes_give_a_trend_on_a_numeric_axis(swimnomad):
    text = swimnomad("sweep idle.yaml --set cluster.nodes=10,2,4 --seeds 1..6 --report out")
    assert text.startswith("From nodes=2 to nodes=10, the traffic per node grew from")
    assert not re.search("best|chance|rank", text)
    line = PageReader(Path("out/index.html").read_text()).named("polyline")[0]
    two, four, ten = (float(point.split(",")[0]) for point in line["points"].split())
    assert ten - four == pytest.approx(3 * (four - two))


def sample_with(name, values):
    return Sample(range(len(values)), lambda one: values if one == name else [0] * len(values))


def trend_of(*rows):
    """Return the conclusion on the times to converge at sizes 1, 2 and so on."""
    variants = [Variant(f"nodes={size}", (size,), ()) for size in range(1, len(rows) + 1)]
    return " ".join(conclusion([sample_with(CONVERGENCE, row) for row in rows], variants))


def test_one_run_of_each_size_gives_no_trend():
    assert trend_of([228.0], [60.0], [27.5]) == (
        "With nodes=1, the time to converge was 228 s; with nodes=3, the time to converge was"
        " 27.5 s. There are too few runs to show a trend; run at least 6 seeds."
    )


@pytest.mark.parametrize(
    ("rows", "change"),
    [
        (([30] * 6, [10] * 6), "fell from 30.0 s to 10.0 s."),
        (
            ([30] * 4 + [1] * 2, [10] * 6),
            "and 30.0 s, and the runs confirm no trend.",
        ),
        (([10] * 6, [90] * 6, [20] * 6), "with a peak of 90.0 s at nodes=2."),
        (
            ([10] * 6, [90] * 4 + [1] * 2, [20] * 6),
            "to 20.0 s, by a factor of 2.0.",
        ),
    ],
)
def test_trend_is_stated_only_as_far_as_the_runs_confirm_it(rows, change):
    assert trend_of(*rows).endswith(change)


def flaps_by_size(flaps):
    """Return the conclusion on the flaps of faulty nodes for each choice and size."""
    variants = [
        Variant(f"{choice} nodes={size}", (size,), (choice,), f"nodes={size}", choice)
        for choice, size in flaps
    ]
    return conclusion([sample_with(FAULTY_FLAPS, [one] * 6) for one in flaps.values()], variants)


def test_worst_at_the_largest_size_is_not_called_the_worst_of_all():
    first, second = flaps_by_size({("a", 8): 13, ("a", 32): 3, ("b", 8): 9, ("b", 32): 1})
    assert first.startswith("At nodes=32, the worst is a, where a live but faulty node was marked")
    assert second.startswith("With a nodes=8, a live but faulty node was marked failed 13 times")


def test_conclusion_names_a_size_at_which_another_choice_is_best():
    sentences = flaps_by_size({("a", 8): 5, ("a", 32): 3, ("b", 8): 9, ("b", 32): 1})
    assert sentences[1] == "At nodes=8, first place goes to a."


def test_absence_of_a_harm_is_not_claimed_without_a_measurement():
    without_raft = sample_with(UNRECOVERED, [float("inf")])
    assert HARMS[SEVERITY[UNRECOVERED]].describe(without_raft) == "that was not measured"
    assert HARMS[SEVERITY[FAILED]].describe(without_raft) == "no check failed"


@pytest.mark.parametrize("on", ["sim", "model"])
def test_each_event_is_timed_from_its_own_sending(on):
    def spread(second):
        steps = (
            "at: 1s, event: {name: b, payload: first, target: node-1}",
            f"at: 1300ms, event: {{name: {second}, payload: second, target: node-2}}",
        )
        return run(converged(60), *steps, seconds=10, on=on).event_spread

    assert spread("b") == spread("c")
    assert spread("b").nodes == 60


def test_spread_under_load_is_that_of_the_slowest_event():
    result = run(converged(4), burst(200), "at: 30s, event: deploy", seconds=40)
    seconds = MEASURES[EVENT_SPREAD].value(result)
    assert seconds > 5
    assert f"reached all 4 nodes within {show_seconds(seconds)}" in result.headline


def test_constant_settings_go_above_the_table(swimnomad):
    constants = "--set duration=9s --set cluster.overrides.gossip_nodes=2 --set network.mtu=1400"
    text = swimnomad(f"sweep idle.yaml {constants} --set cluster.nodes=2,4 --seeds 1..1")
    assert "With duration=9s, gossip_nodes=2, mtu=1400: nodes bytes" in text
    assert "Too wide" not in text


def test_application_without_member_lists_is_not_judged_by_convergence(swimnomad):
    Path("no_members.py").write_text(
        "import asyncio\nasync def good(name): await asyncio.sleep(100)\n"
        "async def bad(name): assert False\n"
    )
    Path("app.yaml").write_text("cluster: {nodes: 2, app: 'no_members:good'}\nduration: 3s")
    apps = "--set cluster.app=no_members:good,no_members:bad"
    text = swimnomad(f"sweep app.yaml --allow-commands {apps} --seeds 1..1")
    assert text.startswith("The worst is app=no_members:bad")
    assert "converge" not in text


def test_conclusion_quotes_the_exception_of_an_application(swimnomad):
    Path("raising.py").write_text("async def main(name): raise KeyError('no such peer')")
    Path("app.yaml").write_text("cluster: {app: 'raising:main'}\nduration: 1s")
    text = swimnomad("sweep app.yaml --allow-commands --set cluster.nodes=2,3 --seeds 1..2")
    assert "`app` failed in all 4 runs" in text
    assert re.search("With nodes=2 and seed 1, `app` failed: .*KeyError: 'no such peer'", text)


@pytest.mark.parametrize("rows", ["", "--each-run"])
def test_not_converged_stays_in_files_without_member_lists(swimnomad, rows):
    Path("sleeper.py").write_text("import asyncio\nasync def main(name): await asyncio.sleep(9)")
    Path("app.yaml").write_text("cluster: {app: 'sleeper:main'}\nduration: 1s")
    outputs = f"--json out.json --csv out.csv {rows}"
    swimnomad(f"sweep app.yaml --allow-commands --set cluster.nodes=2 --seeds 1..1 {outputs}")
    (row,) = csv.DictReader(Path("out.csv").read_text().splitlines())
    (combination,) = json.loads(Path("out.json").read_text())["combinations"]
    assert row["not_converged"] == ""
    assert combination["measures"]["not_converged"]["value"] is None


def test_crash_that_was_never_detected_is_not_drawn_as_a_time(swimnomad):
    Path("crash.yaml").write_text("cluster: {start: converged}\nsteps: [kill: node-1]")
    swimnomad("sweep crash.yaml --set steps[0].kill.for=1s,30s --seeds 1..1 --report out")
    page = Path("out/index.html").read_text()
    chart = page.partition('id="detection_p99_s"')[2].partition("</section>")[0]
    assert chart.count("<circle") == 1
    assert ">never</text>" in chart


def test_sweep_compares_queues_and_shows_only_deep_ones(swimnomad):
    Path("burst.yaml").write_text(scenario_text(converged(4), burst(5), seconds=20))
    command = "sweep burst.yaml --set steps[0].repeat.times={} --seeds 1..2 --csv out.csv"
    assert "deepest queue" not in swimnomad(command.format("2,5"))
    assert "deepest queue" in swimnomad(command.format("5,60"))
    small, large = csv.DictReader(Path("out.csv").read_text().splitlines())
    assert float(small["events_peak"]) <= 5 < 50 < float(large["events_peak"]) <= 60
    assert float(small["events_drained_s"]) < float(large["events_drained_s"])
