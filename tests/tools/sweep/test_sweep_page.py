"""The sweep report: heat maps, line charts and links to the slowest runs."""

from pathlib import Path

import pytest

from swimnomad.scenario.files.loader import load_scenario
from swimnomad.tools.sweep.charts import MAPS_MAX
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.outcomes import Outcomes
from swimnomad.tools.sweep.page import sweep_page
from swimnomad.tools.sweep.settings import parse_setting
from tests.cli.cli_support import CommandLine
from tests.tools.report.page_reader import PageReader
from tests.tools.report.results import result

TEXT = """\
cluster: {nodes: 3, start: converged}
steps: [kill: node-1]
expect: {detected: , within: 60s}
"""
EVIL = "</title><script>alert(1)</script>\x1b[2J"


def page_of(file: Path, *settings: str, name: str = "lab", runs: int = 8) -> PageReader:
    """Return a page of synthetic runs; the last combination has none."""
    grid = Grid(file, list(map(parse_setting, settings)))
    outcomes = Outcomes(grid, range(1, runs + 1))
    for place in range(len(grid) - 1):
        for seed in range(1, runs + 1):
            outcomes.add(place, result(seed, last=5.0 + place + seed / 10))
    table = outcomes.table()
    headings = dict(zip((one.key for one in grid.settings), grid.headings, strict=True))
    return PageReader(sweep_page(table, headings, {0: "runs/x/report.html"}, "again", name))


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "lab.yaml"
    path.write_text(TEXT)
    return path


def test_two_settings_give_heat_maps_that_link_to_runs(file: Path) -> None:
    page = page_of(file, "cluster.nodes=3,4", "network.loss=0,1%,5%")
    heat = [cell for cell in page.named("td") if "style" in cell]
    assert [cell["style"] for cell in heat[:5]] == [f"--heat: {n}%" for n in (0, 46, 16, 62, 31)]
    assert heat[2]["title"] == (
        "nodes 3, loss 1%: 6.40 s (6.10 … 6.80 s) in 8 runs; slowest: seed 8"
    )
    assert len(page.named("svg")) == len(
        [cell for cell in heat if "nodes 3, loss 0:" in cell["title"]]
    )
    assert {link["href"] for link in page.named("a")} == {"runs/x/report.html"}


def test_extra_settings_give_one_heat_map_per_value(file: Path) -> None:
    page = page_of(
        file, "cluster.nodes=3,4", "network.loss=0,1%,5%", "network.mtu=600,700,800,900", runs=1
    )
    captions = page.text.count("nodes 3"), page.text.count("nodes 4")
    assert captions[0] == captions[1] > 0
    page = page_of(
        file,
        "cluster.nodes=3,4,5,6",
        "network.mtu=600,700,800,900",
        "network.loss=0,1%,2%,3%",
        "expect[0].within=60s,61s,62s,63s",
        runs=1,
    )
    assert f"Showing {MAPS_MAX} of 16 heat maps" in page.text


def test_one_setting_gives_line_charts(file: Path) -> None:
    page = page_of(file, "cluster.nodes=3,4,5")
    assert not [cell for cell in page.named("td") if "style" in cell]
    points = [one["points"] for one in page.named("polyline")]
    assert points
    assert all(one and len(one.split()) == 2 for one in points)


def test_untrusted_text_is_escaped(file: Path) -> None:
    page = page_of(file, "cluster.nodes=3,4", name=EVIL)
    assert not page.named("script")
    assert r"<script>alert(1)</script>\x1b[2J" in page.text


def test_reports_of_the_slowest_runs_are_generated_once(
    file: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(file.parent)
    swimnomad = CommandLine(capsys, monkeypatch)
    words = ("sweep", "lab.yaml", "--seeds", "1..2", "--jobs", "1", "--cache-dir", "kept")
    words += ("--report", "out", "--json", "-", "--set")
    found = swimnomad(*words, "cluster.overrides.probe_interval=1s,2s").json()["combinations"]
    links = {
        link["href"] or "" for link in PageReader(Path("out/index.html").read_text()).named("a")
    }
    assert len(links) == 2
    times = {}
    for one in found:
        value = one["settings"]["cluster.overrides.probe_interval"]
        (file,) = (
            path
            for path in Path("out/runs").glob("*/scenario.yaml")
            if f"probe_interval={value}\n" in path.read_text()
        )
        assert file.parent.name.endswith(f"-{one['slowest_seed']}")
        assert f"runs/{file.parent.name}/report.html" in links
        settings = load_scenario(file).cluster.overrides
        assert settings == {"probe_interval": float(value.removesuffix("s"))}
        times[value] = file.with_name("report.html").stat().st_mtime_ns
    swimnomad(*words, "cluster.overrides.probe_interval=2s,3s")
    kept = [path.stat().st_mtime_ns for path in Path("out/runs").glob("*/report.html")]
    assert len(kept) == 2
    assert times["2s"] in kept
    assert times["1s"] not in kept
