"""Accepted shorthand forms of a scenario file, and errors for near misses."""

import pytest

from swimnomad.base.user_code import code_permission
from swimnomad.errors import ConfigError
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import check_backend, load_text
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.links import HealStep, LossStep

EXPECT = "\nexpect: [converged]"


def message(text: str) -> str:
    with pytest.raises(ConfigError) as caught:
        load_text(text if "expect" in text else text + EXPECT)
    return str(caught.value)


def test_check_or_step_without_required_argument_accepts_bare_name() -> None:
    plain = load_text("steps: [{loss: }, {heal: }]\nexpect: [{converged: }, {agree: }]")
    bare = load_text("steps: [loss, heal]\nexpect: [converged, agree]")
    assert bare == plain
    assert [step.args for step in bare.steps] == [LossStep(), HealStep()]


def test_single_step_or_check_needs_no_list() -> None:
    listed = load_text("steps: [{kill: node-1}]\nexpect: [{agree: , at: 5s}]")
    assert load_text("steps: {kill: node-1}\nexpect: {agree: , at: 5s}") == listed


@pytest.mark.parametrize(
    "word", ["converged", "agree", "false-positives", "leader", "peers", "no-errors", "invariants"]
)
def test_all_argumentless_checks_accept_bare_name(word: str) -> None:
    text = f"cluster: {{raft: true}}\nduration: 9s\nexpect: [{word}]"
    assert load_text(text) == load_text(text.replace(f"[{word}]", f"[{{{word}: }}]"))


@pytest.mark.parametrize("word", [*STEPS, *CHECKS])
def test_no_error_message_ends_in_an_empty_list(word: str) -> None:
    section = "steps" if word in STEPS else "expect"
    for value in ("{nonsense: 1}", "[]", "{}", "nonsense", "[[]]"):
        try:
            with code_permission(is_allowed=True):
                load_text(f"{section}: [{{{word}: {value}}}]" + ("" if word in CHECKS else EXPECT))
        except ConfigError as error:
            text = str(error)
            assert text == text.rstrip(" :,;"), text
            assert not text.endswith((" are", " is")), text
            assert "expected one of ;" not in text


@pytest.mark.parametrize(
    ("text", "form"),
    [
        ("expect: [{converged: {within: 5s}}]", "{converged: true, within: 5s}"),
        ("expect: [{agree: {at: 5s, always: true}}]", "{agree: true, at: 5s, always: true}"),
        ("expect: [{health-score: {max: 1, at: 5s}}]", "{health-score: {max: 1}, at: 5s}"),
        ("steps: [{loss: 20%, target: node-3}]", "loss: {rate: 20%, target: node-3}"),
        ("steps: [{loss: 20%, for: 9s}]", "loss: {rate: 20%, for: 9s}"),
        (
            "steps: [{partition: [node-1, node-2], one-way: true}]",
            "partition: {side: [node-1, node-2], one-way: true}",
        ),
        ("steps: [{kill: {target: node-1, id: x}}]", "{kill: {target: node-1}, id: x}"),
        ("steps: [{latency: {uniform: [1ms, 2ms]}}]", "latency: {delay: {uniform: [1ms, 2ms]}}"),
        ("expect: [{status: {as: failed}, of: node-1}]", "status: {of: node-1, as: failed}"),
        ("steps: [{kill: a, after: {converged: {timeout: 5s}}}]", "timeout: 5s"),
        ("steps: [{kill: a, after: {converged: , within: 5s}}]", "timeout: 5s"),
        ("steps: [kill node-1]", "kill: node-1"),
        ("steps: [kill:node-1]", "kill: node-1"),
        ("steps: [{kill: node-1,node-2}]", "kill: [node-1, node-2]"),
        ("steps: [{kill: 'node-1, node-2'}]", "[node-1, node-2]"),
        ("steps: [{kill: 2}]", "random 2"),
        ("steps: [{kill: 2 random}]", "random 2"),
        ("steps: [{kill: all}]", "'*'"),
        ("steps: [{repeat: 3, steps: [heal]}]", "repeat: {times: 3, steps: [heal]}"),
        ("expect: [{status: {node-1: failed}}]", "status: {of: node-1, as: failed}"),
        ("expect: [{status: node-1, as: failed}]", "status: {of: node-1, as: failed}"),
        ("expect: {converged: within 5s}", "{converged: true, within: 5s}"),
        ("expect: [{agree: bound}]", "{agree: true, within: bound}"),
        ("nodes: 3", "cluster: {nodes: 3}"),
        ("loss: 3%", "network: {loss: 3%}"),
        ("steps: [{kill: node-1, id: crash}, {restart: crash}]", "of crash"),
    ],
)
def test_misplaced_key_error_shows_the_correct_location(text: str, form: str) -> None:
    assert message(text).endswith(f"write `{form}`")


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("steps: [{kil: node-1}]", "kill"),
        ("expect: [{convergd: }]", "converged"),
        ("expect: [happy, agree]", ""),
        ("steps: [{kill: node-1, after: converge}]", "converged"),
        ("steps: [{kill: node-1, tiemout: 5s}]", "timeout"),
        ("steps: [{partition: {sides: node-1}}]", "side"),
        ("steps: [{restart: {target: node-1, data: emty}}]", "empty"),
        ("cluster: {profile: LAN}", "lan"),
        ("cluster: {node: 5}", "nodes"),
        ("cluster: {overrides: {probe-intervall: 1s}}", "probe_interval"),
        ("cluster: {nodes: [berlin, paris]}\nsteps: [{kill: berln}]", "berlin"),
        ("steps: [{kill: node1}]", "node-1"),
        ("steps: [{kill: node-9}]", ""),
        ("steps: [{kill: randm}]", "random"),
        ("steps: [{loss: 5%, id: storm}, {heal: strom}]", "storm"),
        ("steps: [{kill: node-1, id: crash}, {restart: of crsh}]", "crash"),
        ("steps: [{kill: node-1, id: crash}]\nexpect: [{converged: , of: carsh}]", "crash"),
        ("steps: [{event: deploy}]\nexpect: [{event-delivered: deplyo}]", "deploy"),
        (
            "cluster: {regions: {east: 1, west: 1}}\nsteps: [{start: {target: x, region: eas}}]",
            "east",
        ),
        ("network: {links: [{between: [node-1, nod-2], loss: 1%}]}", "node-2"),
        ("steps: [{latency: {delay: {unifrom: [1ms, 2ms]}}}]", "uniform"),
        ("stepps: []", "steps"),
    ],
)
def test_unknown_keyword_error_suggests_the_closest_match(text: str, meant: str) -> None:
    found = message(text)
    assert found.endswith(f"; did you mean {meant!r}?") if meant else "did you mean" not in found


def test_unknown_backend_error_suggests_the_closest_match() -> None:
    with pytest.raises(ConfigError, match=r"did you mean 'hosts'\?"):
        check_backend("host")


@pytest.mark.parametrize(
    ("text", "found"),
    [
        (
            "steps: [{converged: }]",
            "converged is a check; move it under `expect`, or write `after: converged`",
        ),
        ("expect: [{kill: node-1}]", "kill is a step; move it under `steps`"),
        (
            "steps: [{wait: 10s}]",
            "write `after: 10s` on the next step, or `duration: 10s` at the top",
        ),
        (
            "steps: {kill: node-1, pause: node-2}",
            "expected one step (start each one with its own `-`), got kill, pause; the steps are",
        ),
        ("steps: [{pause: node-1, for: 5s}]", "write `pause: {target: node-1, for: 5s}`"),
        ("steps: [{leave: {target: node-1, for: 5s}}]", "a leave lasts until a restart"),
        (
            "steps: [{kill: node-1, id: x}, {heal: x}]",
            "'x' is a kill, which cannot be healed; use restart",
        ),
        (
            "steps: [{pause: node-1, id: x}, {heal: x}]",
            "a pause, which cannot be healed; use resume",
        ),
        (
            "steps: [{flood: node-1, id: x}, {heal: x}]",
            "a flood, which cannot be healed; it ends automatically",
        ),
        ("steps: [{heal: all}]", "unknown step ID 'all'; leave this empty to heal everything"),
        (
            "steps: [{kill: node-1}]\nexpect: [{detected: 30s}]",
            "add `within: 30s` next to the check",
        ),
        ("expect: [{converged: yes}]", "expected no value, got 'yes'"),
        (
            "expect: [{status: node-1}]",
            "expected a mapping with the keys of, as, seen-by, tags, got 'node-1'",
        ),
    ],
)
def test_common_mistake_error_suggests_a_fix(text: str, found: str) -> None:
    assert found in message(text)


def test_duration_like_name_is_parsed_as_name() -> None:
    load_text("""
cluster: {nodes: [5s, all, '2', bound]}
steps: [{event: 5s}, {event: bound}, {kill: [5s, all, '2']}]
expect: [{detected: 5s, within: 9s}, event-delivered: bound, event-delivered: 5s]
""")


def test_error_message_escapes_control_characters() -> None:
    found = message('steps: [{"\\e[31mred": 1}]')
    assert found.isprintable()
    assert "\\x1b[31mred" in found
