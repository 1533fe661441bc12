"""The files in `examples/extend`, and the guide that is built on them."""

import ast
import re
import shutil
import subprocess
import sys

import pytest

from swimnomad import run_file
from tests.test_packaging import ROOT, install

EXAMPLES = ROOT / "examples" / "extend"
LAN = "profile: lan, start: converged"


@pytest.fixture
def run(tmp_path):
    """Return a function that runs a copy of an example, in which some texts are replaced."""
    shutil.copytree(EXAMPLES, tmp_path / "extend", ignore=shutil.ignore_patterns("__pycache__"))

    def run(name, changes=(), on="sim", seed=1):
        text = (EXAMPLES / f"{name}.yaml").read_text()
        for old, new in dict(changes).items():
            assert old in text
            text = text.replace(old, new)
        (path := tmp_path / "extend" / f"{name}.yaml").write_text(text)
        return run_file(path, on, seed, allow_commands=True)

    return run


@pytest.fixture
def with_rule(tmp_path):
    """Return a function that runs some steps with a rule of the examples, or with `memberlist`."""

    def with_rule(rule, steps, cluster=f"nodes: 8, {LAN}", more=""):
        files = [EXAMPLES / f"{name.replace('-', '_')}.py" for name in (rule, "figures")]
        modules = [str(file) for file in files if file.exists()]
        text = f"modules: {modules}\ncluster: {{{cluster}, policy: {rule}}}\nsteps: {steps}\n{more}"
        (path := tmp_path / "rule.yaml").write_text(text)
        return run_file(path, allow_commands=True)

    return with_rule


def test_rules_have_at_most_30_lines_and_checks_at_most_10():
    lengths = {"rule": [], "check": []}
    for file in EXAMPLES.rglob("*.py"):
        for node in ast.parse(file.read_text()).body:
            if isinstance(node, ast.ClassDef):
                lengths["rule"].append(node.end_lineno - node.lineno + 1)
            elif "check" in map(ast.unparse, getattr(node, "decorator_list", ())):
                lengths["check"].append(node.end_lineno - node.lineno + 2)
    assert (len(lengths["rule"]), len(lengths["check"])) == (5, 3)
    assert max(lengths["rule"]) <= 30
    assert max(lengths["check"]) <= 10


def test_guide_quotes_the_examples():
    guide = (ROOT / "docs" / "how-to" / "own-rules.md").read_text()
    sources = "".join(file.read_text() for file in EXAMPLES.glob("*.*"))
    blocks = re.findall(r"^```(?:python|yaml)\n(.*?)^```", guide, re.DOTALL | re.MULTILINE)
    assert len(blocks) > 4
    assert [block for block in blocks if block not in sources] == []


# --- checks, steps and figures --------------------------------------------------------------------


def test_disagreement_passes_after_a_crash_and_fails_in_a_partition(run):
    run("disagreement").assert_passed()
    (check,) = run("disagreement", {"kill: node-3": "partition: [node-3, node-4]"}).checks
    assert check.outcome == "failed"
    assert "wrong for 5 s" in check.measured


def test_accusers_pass_under_loss_and_fail_after_a_long_stall(run):
    run("accusers").assert_passed()
    stall = {"loss: {rate: 10%, for: 1m}": "stall: {target: node-3, for: 30s}"}
    (check,) = run("accusers", stall).checks
    assert check.outcome == "failed"
    assert "peers list node-3 as failed" in check.measured


@pytest.mark.live
@pytest.mark.slow
def test_script_counts_the_failed_members(run):
    run("script").assert_passed()
    (check,) = run("script", {"count_failed.py 1": "count_failed.py 2"}).checks
    assert check.measured.endswith("exited with status 1: failed members by node: 1 1")


@pytest.mark.slow
def test_lifeguard_protects_healthy_members_from_slow_ones(run):
    lifeguard = run("slow_members")
    swim = run("slow_members", {"  nodes: 32\n": "  nodes: 32\n  overrides: {lifeguard: false}\n"})
    assert "(10 times)" in " ".join(swim.notes)
    assert swim.figures["healthy_marked_failed"] > 10 * lifeguard.figures["healthy_marked_failed"]


def test_figures_count_only_what_happens_to_running_and_healthy_nodes(with_rule):
    crash = with_rule("memberlist", "[kill: node-3]")
    assert crash.figures == {"wrongly_suspected": 0, "healthy_marked_failed": 0}
    stall = with_rule("memberlist", "[stall: {target: node-3, for: 3s, packets: late}]")
    assert 0 < stall.figures["wrongly_suspected"] < 2 * 3


# --- rules ----------------------------------------------------------------------------------------


def test_heard_recently_does_not_accuse_a_member_that_cannot_hear_its_probes(with_rule):
    steps = "[{at: 20s, block: {target: node-3, direction: in, for: 5s}}]"
    suspected = {
        rule: with_rule(rule, steps, f"nodes: 4, {LAN}").figures["wrongly_suspected"]
        for rule in ("memberlist", "heard-recently")
    }
    assert suspected["heard-recently"] == 0 < suspected["memberlist"]


@pytest.mark.parametrize(
    "rule", ["heard-recently", "least-recent", "measured-timeout", "phi-accrual"]
)
def test_rule_detects_a_crash_and_accuses_no_healthy_member(with_rule, rule):
    result = with_rule(rule, "[{at: 1m, kill: node-3}]", more="expect: [converged]")
    result.assert_passed()
    assert result.detection.count == 7
    assert result.figures["healthy_marked_failed"] == 0


def test_measured_timeout_asks_no_helpers_on_a_slow_link(with_rule):
    options = {"more": "network: {latency: 300ms}\nduration: 2m"}
    usual, own = (with_rule(rule, "[]", **options) for rule in ("memberlist", "measured-timeout"))
    assert own.messages < usual.messages / 2


@pytest.mark.slow
def test_near_first_sends_fewer_bytes_to_other_zones(run):
    usual, own = run("zones"), run("zones", {"  profile:": "  policy: near-first\n  profile:"})
    assert own.load.cross_zone_bytes < 0.75 * usual.load.cross_zone_bytes
    assert own.events_lost == 0


@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.needs("serf", "namespaces", "ip", "nft")
def test_policy_beside_real_serf_detects_crashes_as_on_sim(run):
    def slowest(changes):
        simulated = {"  kind: {serf: serf-*}\n": "", **changes}
        return [run("beside_serf", simulated, seed=seed).detection.max_s for seed in range(200)]

    real = run("beside_serf", on="hosts")
    real.assert_passed()
    own, usual = slowest({}), slowest({"heard-recently": "memberlist"})
    # The margins cover the tails that 200 seeds have missed: one probe, and one round of five.
    assert min(own) - 1 <= real.detection.max_s <= max(own) + 5
    assert real.detection.max_s > sorted(usual)[len(usual) // 2]


# --- a package ------------------------------------------------------------------------------------


@pytest.mark.slow
def test_installed_package_adds_a_step_a_check_and_a_product(tmp_path):
    package = shutil.copytree(EXAMPLES / "package", tmp_path / "package")
    swimnomad = install(tmp_path, "--no-index", str(ROOT), str(package))
    output = " ".join(swimnomad("run", str(package / "upgrade.yaml")).split())
    assert "PASS enough-replicas was wrong for at most" in output
    assert "Acme Cache" in output
    python = swimnomad.program.with_name("python")
    mypy = [sys.executable, "-m", "mypy", "--strict", f"--python-executable={python}", "src"]
    subprocess.run(mypy, cwd=package, env=swimnomad.environment, check=True)


def test_package_uses_only_documented_names():
    source = (EXAMPLES / "package" / "src" / "acme_gossip" / "__init__.py").read_text()
    (imported,) = (node for node in ast.walk(ast.parse(source)) if hasattr(node, "names"))
    reference = (ROOT / "docs" / "reference" / "python.md").read_text()
    assert imported.module == "swimnomad"
    for name in (alias.name for alias in imported.names):
        assert re.search(f"^#+ `?{name}`?$", reference, re.MULTILINE), name
