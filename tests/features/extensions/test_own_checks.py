"""A user's checks in files, scripts and `explore`, and `tolerate`."""

import pytest

from swimnomad import Cluster, ExpectationFailed, Members, check, checks, run_file
from swimnomad.base.user_code import code_permission
from swimnomad.errors import ConfigError, UsageError, UserCodeError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.run import run_scenario

MODULE = """
    @check
    def known_down(members: Members, node: NodeName, fraction: Fraction = 1.0):
        'Enough peers list the node as failed.'
        failed = len(members.peers_by_status(node).get("failed", ()))
        return failed >= fraction * len(members.running), f"{failed} peers know"

    @check
    def all_alive(members):
        return all(members.peers_by_status(one).keys() <= {"alive"} for one in members.nodes)
"""
CRASH = """
cluster: {nodes: 6, profile: lan, start: converged}
steps: [{at: 5s, kill: node-3, id: crash}]
"""


def checked(files, expect, module=MODULE, on="sim"):
    return run_file(files(module, f"{CRASH}expect: {expect}"), on, allow_commands=True).checks


@pytest.mark.parametrize("on", ["sim", pytest.param("model", marks=pytest.mark.slow)])
def test_check_passes_when_the_built_in_one_does(files, on):
    expect = "[{known-down: node-3, within: 30s}, {status: {of: node-3, as: failed}, within: 30s}]"
    own, built_in = checked(files, expect, on=on)
    assert own.passed
    assert own.after_s == pytest.approx(built_in.after_s, abs=1e-6 if on == "sim" else 0.25)
    assert own.expected.startswith("known-down (node node-3): enough peers list the node as failed")


def test_check_works_at_a_time_at_the_end_and_always(files):
    expect = "[{all-alive: true, at: 6s}, all-alive, {all-alive: true, always: true}]"
    before, at_the_end, always = checked(files, expect)
    assert (before.outcome, at_the_end.outcome, always.outcome) == ("passed", "failed", "failed")
    assert always.measured.startswith("the check returned False (first wrong at ")


@pytest.mark.parametrize(("answer", "outcome"), [(True, "unknown"), (False, "failed")])
def test_check_does_not_pass_while_no_node_is_running(files, answer, outcome):
    module = f"@check\ndef x(members): return {answer}"
    scenario = "cluster: {nodes: 3, start: converged}\nsteps: [{at: 5s, kill: '*'}]\nexpect: [x]"
    (result,) = run_file(files(module, scenario), allow_commands=True).checks
    assert result.outcome == outcome


def test_check_can_follow_the_node_of_a_step_and_be_a_condition(files):
    scenario = """
        cluster: {nodes: 4, start: converged}
        steps:
          - {kill: random, id: crash}
          - {after: {known-down: of crash}, restart: of crash}
        expect: [{transitions: {of: of crash, as: [alive, failed, alive]}, of: crash}]
    """
    run_file(files(MODULE, scenario), allow_commands=True).assert_passed()


@pytest.mark.parametrize(
    ("entry", "error"),
    [
        ("known-down: {node: node-3, fraction: 120%}", "expect[0].known-down.fraction: "),
        ("known-down: node-9", "unknown target 'node-9'"),
        ("known-down: node-*", "expected one node name"),
        ("known-down: {fraction: 1}", "node is missing"),
        ("known-down: {node: node-3, fracton: 1}", "did you mean 'fraction'?"),
        ("known-dwn: node-3", "did you mean 'known-down'?"),
        ("{all-alive: true, tolerate: 5s}", "tolerate: requires `always: true`"),
        ("{flaps: 0, always: true, tolerate: 5s}", "not supported by flaps"),
    ],
)
def test_arguments_are_validated_with_their_line(files, entry, error):
    with pytest.raises(ConfigError, match=r"s\.yaml:5: ") as raised:
        checked(files, f"\n  - {entry}")
    assert error in str(raised.value)


@pytest.mark.parametrize(
    ("module", "error"),
    [
        ("@check\ndef x(members): return 1 / 0", "ZeroDivisionError"),
        ("@check\ndef x(members): raise SystemExit(0)", "SystemExit"),
        ("@check\ndef x(members): assert False", "AssertionError"),
        ("@check\ndef x(members): pass", "returned None; expected True or False"),
        ("@check\ndef x(members): return members.status('a', 'b') == ''", "'a' is not a node"),
    ],
)
def test_exception_is_no_verdict(files, swimnomad, module, error):
    files(module, f"{CRASH}expect: [x]")
    done = swimnomad("run", "s.yaml", "--allow-commands", "--seed", "7")
    assert done.status == 1
    assert "the run with seed 7 has no verdict, because the check `x`" in done.err
    assert error in done.err
    assert ('own.py", line 3, in x' in done.err) == ("returned" not in error)
    assert "swimnomad/" not in done.err
    assert "FAIL" not in done.out


@pytest.mark.parametrize(
    ("module", "error"),
    [
        ("@check\ndef x(members, limit): ...", "`limit` of x() needs a type"),
        ("@check\ndef x(members, limit: list[int]): ...", "`limit` of x() needs a type"),
        ("@check\nasync def x(members): ...", "expected a plain function"),
        ("@check\ndef agree(members): ...", "has the name of a built-in one"),
        ("def (", "SyntaxError"),
    ],
)
def test_invalid_definition_is_refused(files, module, error):
    with pytest.raises((UserCodeError, ConfigError)) as raised:
        checked(files, "[agree]", module)
    assert error in str(raised.value)


@pytest.mark.parametrize(
    "command",
    [
        "run s.yaml",
        "run s.yaml --app json:loads",
        "sweep s.yaml --set cluster.nodes=6",
        "explore s.yaml",
        "lab s.yaml",
        "compare s.yaml",
        "tune --scenario s.yaml",
        "cluster up s.yaml --on sim",
    ],
)
def test_module_is_not_executed_without_permission(files, swimnomad, tmp_path, command):
    files("open('executed', 'w').close()", CRASH)
    done = swimnomad(*command.split())
    assert done.status == 2
    assert "own.py" in done.err
    assert "--allow-commands" in done.err
    assert not (tmp_path / "executed").exists()


def test_python_api_needs_permission_too(files):
    with pytest.raises(UsageError, match="pass allow_commands=True"):
        run_file(files(MODULE, CRASH))


def test_check_is_in_junit_and_in_the_saved_scenario(files, swimnomad, tmp_path):
    path = files(MODULE, f"{CRASH}expect: [{{known-down: node-3, always: true, tolerate: 1s}}]")
    assert swimnomad("run", "s.yaml", "--allow-commands", "--junit", "j.xml").status == 1
    assert "known-down" in (tmp_path / "j.xml").read_text()
    with code_permission(is_allowed=True):
        scenario = load_scenario(path)
        (saved := tmp_path / "elsewhere" / "s.yaml").parent.mkdir()
        saved.write_text(to_yaml(scenario))
        assert load_scenario(saved) == scenario


@pytest.mark.slow
def test_explore_finds_and_shrinks_a_violation_of_the_check(files, swimnomad):
    expect = "expect: [{all-alive: true, always: true}, {known-down: node-1, at: 1s}]"
    files(MODULE, f"cluster: {{nodes: 3, start: converged}}\n{expect}")
    done = swimnomad("explore", "s.yaml", "--allow-commands", "--runs", "3", "--jobs", "2")
    assert done.status == 1
    assert "all-alive: violated in" in done.out
    assert "not checked: known-down" in done.out
    again = swimnomad("run", "s-found.yaml", "--allow-commands")
    assert "FAIL  all-alive" in again.out


def test_explore_does_not_count_an_exception_as_a_violation(files, swimnomad):
    files("@check\ndef x(members): return 1 / 0", "expect: [{x: true, always: true}]")
    done = swimnomad("explore", "s.yaml", "--allow-commands", "--runs", "1", "--jobs", "1")
    assert "has no verdict" in done.err
    assert "violated" not in done.out


# --- scripts --------------------------------------------------------------------------------------


@check
def alive_at_least(members: Members, count: int) -> bool:
    names = members.nodes
    return sum(members.status(members.running[0], name) == "alive" for name in names) >= count


def test_script_checks_the_past_and_saves_the_module(tmp_path):
    with Cluster(4) as cluster:
        cluster.kill("node-3", duration="20s")
        cluster.run("40s")
        cluster.expect(alive_at_least(3), always=True)
        with pytest.raises(ExpectationFailed, match="first wrong at"):
            cluster.expect(alive_at_least(count=4), always=True)
        cluster.save(tmp_path / "saved.yaml")
    assert "--allow-commands" in cluster.scenario()
    result = run_file(tmp_path / "saved.yaml", allow_commands=True)
    assert [one.outcome for one in result.checks] == ["passed", "failed"]


def test_closure_runs_but_cannot_be_saved():
    least = 3

    @check
    def enough(members):
        return len(members.running) >= least

    with Cluster(3) as cluster:
        assert cluster.expect(enough()).passed
        with pytest.raises(UsageError, match="enough is not defined at the top level"):
            cluster.scenario()


# --- tolerate -------------------------------------------------------------------------------------


def tolerating(seconds, more=""):
    expect = f"expect: [{{converged: true, always: true, tolerate: {seconds}s}}]"
    return run_scenario(load_text(f"{CRASH}{more}\n{expect}"))


def test_tolerance_is_compared_with_the_exact_time_of_the_wrong_state():
    passed = tolerating(60)
    wrong = passed.convergence_s
    assert passed.passed
    assert (
        f"converged was wrong for at most {wrong:.3g} s at a time, from 5 s"
        in passed.checks[0].measured
    )
    assert tolerating(round(wrong + 0.002, 3)).passed
    assert tolerating(round(wrong - 0.002, 3)).outcome == "failed"


def test_each_wrong_period_has_its_own_tolerance():
    steps = "steps: [{at: 5s, kill: node-3}, {at: 40s, kill: node-4}, {at: 80s, kill: node-5}]"
    expect = "expect: [{converged: true, always: true, tolerate: 12s}]"
    text = f"cluster: {{nodes: 8, profile: lan, start: converged}}\n{steps}\n{expect}"
    run_scenario(load_text(text)).assert_passed()


@pytest.mark.parametrize("duration", ["", "duration: 6s"])
def test_run_waits_until_a_wrong_state_has_outlasted_its_tolerance(duration):
    expect = "expect: [{status: {of: node-3, as: alive}, always: true, tolerate: 2m}]"
    result = run_scenario(load_text(f"{CRASH}{duration}\n{expect}"))
    if duration:  # No peer has noticed the crash by then.
        assert result.outcome == "unknown"
    else:
        assert result.outcome == "failed"
        assert "wrong for 120 s, since " in result.checks[0].measured


def test_script_waits_for_a_tolerated_state_to_end():
    with Cluster(4) as cluster:
        cluster.kill("node-3")
        cluster.run("1s")
        assert cluster.expect(checks.converged(), always=True, tolerate="30s").passed
        assert cluster.members("node-1")[2].status == "failed"
