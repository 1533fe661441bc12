"""The `swimnomad tune` command: output, saved files and usage errors."""

import json
import math
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from swimnomad.base.output_kinds import TUNE_PAGE
from swimnomad.base.seals import is_output
from swimnomad.products.catalog import PRODUCTS
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.tools.tune.saving import MEMBERS_MAX, demonstration
from swimnomad.tools.tune.targets import read_targets
from tests.cli.cli_support import CommandLine
from tests.tools.tune.formula_engine import FormulaEngine

CONSUL = Path(__file__).parents[2] / "products" / "inputs" / "consul.hcl"
CRASH = Path(__file__).parent / "inputs" / "crash.yaml"
ASKED = ("--members", "50", "--stalls", "7s/10m", "--false-positives", "1/month")


@pytest.fixture
def tune(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> CommandLine:
    @contextmanager
    def opened(*_: object) -> Iterator[FormulaEngine]:
        yield FormulaEngine()

    monkeypatch.setattr("swimnomad.cli.simulate.tune.opened_engine", opened)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    return CommandLine(capsys, monkeypatch)


def assert_report_marks_both_settings(directory: Path) -> None:
    page = (directory / "report.html").read_text(encoding="utf-8")
    assert "The recommended settings meet all targets" in page
    assert "<pre>gossip_lan {" in page
    assert is_output(directory / "report.html", TUNE_PAGE)
    _, wide, narrow = page.split("<svg")  # The page shows the one that fits the screen.
    for chart in (wide, narrow):
        assert chart.count('<circle class="current"') == 1
        assert chart.count('<circle class="recommended"') == 1
        assert chart.count("<circle") > 3


def test_output_has_configuration_and_runnable_scenarios(tune: CommandLine, tmp_path: Path) -> None:
    folder = tmp_path / "kept"
    outputs = ("--save", str(folder), "--report", str(tmp_path / "out"))
    outcome = tune("tune", *ASKED, "--detect-within", "25s", *outputs)
    assert outcome.status == 0, outcome
    assert_report_marks_both_settings(tmp_path / "out")
    assert outcome.out.startswith("The recommended settings meet all targets.")
    assert "gossip_nodes" not in outcome.out
    assert "gossip_lan {" in outcome.out
    files = sorted(folder.iterdir())
    assert [file.name for file in files] == ["profile-lan.yaml", "recommended.yaml"]
    for file in files:
        for backend in ("sim", "live", "hosts"):
            assert load_scenario(file, backend).cluster.nodes == MEMBERS_MAX


def test_usage_errors_are_reported_before_any_run(tune: CommandLine) -> None:
    tune("tune", "--members", "50").assert_usage_error("no target given")
    tune("tune", *ASKED, "--network", "data-centre").assert_usage_error("cannot be combined")
    tune("tune", *ASKED, "--prodcut", "loki").assert_usage_error("did you mean '--product'?")


def test_current_settings_that_meet_the_targets_are_kept(tune: CommandLine) -> None:
    outcome = tune("tune", *ASKED, "--current", str(CONSUL))
    assert outcome.status == 0, outcome
    assert "The current settings meet all targets: keep them." in outcome.out
    assert "recommended" not in outcome.out
    assert "gossip_lan" not in outcome.out


def test_only_changes_to_the_current_settings_are_printed(tune: CommandLine, tmp_path) -> None:
    words = ("tune", str(CONSUL), "--members", "50", "--detect-within", "22s")
    outcome = tune(*words, "--save", str(tmp_path))
    assert outcome.status == 0, outcome
    assert re.search(r"^slowest detection +2\d\.\d s \(!\)", outcome.out, re.MULTILINE)
    assert re.search(r"^suspicion_mult +6 +\d *$", outcome.out, re.MULTILINE)
    assert re.search(r"\ngossip_lan {\n  suspicion_mult = \d\n}\n$", outcome.out)
    saved = load_scenario(tmp_path / "recommended.yaml", "sim").cluster
    assert (saved.product, saved.overrides["gossip_interval"]) == ("consul", 0.4)
    assert (tmp_path / "current.yaml").exists()
    answer = tune(*words, "--json", "-").json()
    assert (answer["keep"], list(answer["changes"])) == (False, ["suspicion_mult"])
    assert (answer["options"][0]["name"], answer["options"][0]["unmet"]) == ("recommended", [])
    assert answer["targets"]["members"] == 50


def test_no_changes_are_recommended_for_nomad(tune: CommandLine) -> None:
    outcome = tune("tune", "--product", "nomad", "--members", "5", "--detect-within", "500ms")
    assert outcome.status == 1
    assert "Nomad has no gossip settings; the table shows what its fixed timings do" in outcome.out
    assert re.search(r"^slowest detection +4\d\.\d s \(!\)", outcome.out, re.MULTILINE)
    assert "{" not in outcome.out


def test_missing_gossip_settings_fall_back_to_defaults(tune, tmp_path) -> None:
    path = tmp_path / "loki.yaml"
    path.write_text("auth_enabled: false\n")
    outcome = tune("tune", str(path))
    assert outcome.status == 0, outcome
    assert "has no gossip settings, so the defaults of" in " ".join(outcome.out.split())
    assert "Assumed 10 members" in outcome.out


def test_bad_products_and_configurations_are_rejected(tune: CommandLine, tmp_path) -> None:
    path = tmp_path / "loki.yaml"
    path.write_text("memberlist:\n  probe_interval: 1s\n")
    tune("tune", "--product", "cosul").assert_usage_error("--product", "did you mean 'consul'?")
    tune("tune", str(path)).assert_usage_error("loki.yaml:2", "has no setting 'probe_interval'")
    tune("tune", str(CONSUL), "--product", "nomad").assert_usage_error("Nomad has no setting")
    tune("tune", str(CONSUL), "--current", str(path)).assert_usage_error("not a targets file")
    tune("tune", "--current", str(tmp_path / "none.hcl")).assert_usage_error("none.hcl")
    tune("tune", "--product", "nomad", "--profile", "lan").assert_usage_error("no profile 'lan'")


def test_the_configuration_is_never_overwritten(tune: CommandLine, tmp_path) -> None:
    path = tmp_path / "consul.json"
    path.write_text('{"gossip_lan": {"suspicion_mult": 6}}')
    outcome = tune("tune", "--current", str(path), "--json", str(path))
    outcome.assert_usage_error("would overwrite the input file")


def test_a_scenario_needs_no_other_options(tune: CommandLine, tmp_path) -> None:
    outputs = ("--save", str(tmp_path), "--report", str(tmp_path / "out"))
    outcome = tune("tune", "--scenario", str(CRASH), *outputs, "--json", str(tmp_path / "out.json"))
    assert outcome.status == 0, outcome
    assert_report_marks_both_settings(tmp_path / "out")
    assert re.search(
        r"They survive pauses of up to 1\d(\.\d)? s; your longest was 9.4 s", outcome.out
    )
    assert re.search(r"\ngossip_lan {\n  suspicion_mult = 1\d\n}\n$", outcome.out)
    given, saved = load_scenario(CRASH), load_scenario(tmp_path / "recommended.yaml", "hosts")
    assert (saved.steps, saved.expect) == (given.steps, given.expect)
    assert saved.duration == given.duration + math.ceil(saved.cluster.bound(7).detection)
    answer = json.loads((tmp_path / "out.json").read_bytes())
    assert (answer["targets"]["scenario"], answer["targets"]["members"]) == ("incident", 7)
    assert [one["figures"]["flaps"] for one in answer["options"]] == [0, 1]


def test_scenario_uses_the_configuration_and_ignores_the_rate_target(tune: CommandLine) -> None:
    options = ("--current", str(CRASH.with_name("hand.hcl")), "--false-positives", "1/month")
    outcome = tune("tune", "--scenario", str(CRASH), *options)
    assert outcome.out.startswith("The current settings meet all targets, with no flap in 100 runs")
    assert "rate was not used" in outcome.out


def test_scenario_cannot_be_combined_with_cluster_options(tune: CommandLine, tmp_path) -> None:
    words = ("tune", "--scenario", str(CRASH))
    tune(*words, "--members", "9").assert_usage_error("--members cannot be combined")
    tune("tune", str(CRASH)).assert_usage_error("is a scenario; pass it with --scenario")
    tune("tune", "--scenario", "none.yaml").assert_usage_error("none.yaml: No such file")
    path = tmp_path / "recommended.yaml"
    path.write_text("cluster: {nodes: 3}\nsteps: [{kill: node-9}]\n")
    tune("tune", "--scenario", str(path)).assert_usage_error("recommended.yaml:2")
    path.write_text("cluster: {nodes: 3}\nduration: 5s\n")
    outcome = tune("tune", "--scenario", str(path), "--save", str(tmp_path))
    outcome.assert_usage_error("would overwrite the input file")


def test_a_small_cluster_is_saved_at_full_size() -> None:
    targets = read_targets(None, {"members": "6", "network": "three-regions", "bandwidth": "1kB"})
    scenario = demonstration("shown", targets, targets.current)
    assert scenario.cluster.nodes == 6
    assert "suspicion_min_fixed" not in scenario.cluster.overrides


def test_gossip_keys_of_a_scenario_are_not_copied(tune: CommandLine, tmp_path: Path) -> None:
    own, other = "EXAMPLE" * 6 + "A=", "WRONG" * 8 + "KEA="
    restarts = ", ".join(
        f"{{after: 1s, restart: {{target: node-1, overrides: {{encrypt: {key}}}}}}}"
        for key in (other, own, other)
    )
    path, out = tmp_path / "incident.yaml", tmp_path / "out"
    path.write_text(
        f"cluster: {{nodes: 3, product: consul, overrides: {{encrypt: {own}}}}}\n"
        f"steps: [{{repeat: {{times: 1, steps: [{restarts}]}}}}]\n"
    )
    out.mkdir()
    outputs = ("--save", str(out), "--report", str(out), "--json", str(out / "advice.json"))
    outcome = tune("tune", "--scenario", str(path), *outputs)
    texts = [outcome.out, outcome.err, *(file.read_text("utf-8") for file in out.iterdir())]
    assert not [text for text in texts if own in text or other in text]
    saved = load_scenario(out / "recommended.yaml")
    assert saved.cluster.encrypt
    wrong, right, again = (
        saved.cluster.key_of(step.args.overrides["encrypt"]) for step in saved.steps[0].args.steps
    )
    assert wrong == again != right == saved.cluster.key_of(True)


def test_variable_in_a_tcp_setting_gets_a_note(tune: CommandLine, tmp_path: Path) -> None:
    path = tmp_path / "loki.yaml"
    path.write_text("memberlist:\n  gossip_nodes: 4\n  packet_dial_timeout: ${DIAL}\n")
    outcome = tune("tune", "--current", str(path), "--members", "3", "--json", "-")
    assert outcome.status == 0, outcome
    note = f"{path}:3: packet_dial_timeout has no known value; assumed the default, 2s."
    assert note in outcome.json()["notes"]


@pytest.mark.parametrize("product", [product.name for product in PRODUCTS if product.app_gossip])
def test_bandwidth_is_unknown_if_the_product_gossips_its_own_data(
    tune: CommandLine, tmp_path: Path, product: str
) -> None:
    path = tmp_path / "out.json"
    target = ("--members", "12", "--bandwidth", "1kB", "--json", str(path))
    outcome = tune("tune", "--product", product, *target)
    assert outcome.status == 1
    assert outcome.out.startswith("The bandwidth target is unknown: ")
    assert not re.search("meet all targets|keep them", " ".join(outcome.out.split()))
    advice = json.loads(path.read_text())
    assert (advice["outcome"], advice["options"][0]["unknown"]) == ("unknown", ["bandwidth"])


@pytest.mark.parametrize(
    ("product", "bandwidth", "expected"), [("consul", "1kB", "passed"), ("loki", "1B", "failed")]
)
def test_bandwidth_is_decided_if_membership_gossip_is_enough_to_decide_it(
    tune: CommandLine, product: str, bandwidth: str, expected: str
) -> None:
    outcome = tune("tune", "--product", product, "--bandwidth", bandwidth, "--json", "-")
    assert outcome.json()["outcome"] == expected
