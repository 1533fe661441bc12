"""Errors for misplaced keys in steps and checks, with the corrected form.

A step is a name with its arguments (`loss: {rate: 20%, target: node-3}`), next to keys that every
step may have (`after`, `id`). Checks have the same shape. If an argument appears next to the name,
or such a key among the arguments, the error shows the correct form with the file's own values.
"""

from collections.abc import Mapping, Sequence

import msgspec
import yaml

from swimnomad.base.suggestions import choices
from swimnomad.base.yaml_nodes import is_empty, plain_bool
from swimnomad.scenario.expect import CHECKS, is_condition
from swimnomad.scenario.spec.cluster import cluster_fields
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.spec.units import is_duration
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.step import StepKind
from swimnomad.scenario.steps.links import PartitionStep
lazy from swimnomad.scenario.files.link_values import DISTRIBUTIONS

TOP_KEYS = (
    "name",
    "description",
    "modules",
    "cluster",
    "network",
    "duration",
    "skip-idle",
    "exact-timing",
    "settle",
    "drill",
    "steps",
    "expect",
    "figures",
    "adapt",
)
STEP_KEYS = ("at", "after", "timeout", "id", "background")
"""The keys that may appear next to the name of a step."""
EXPECT_KEYS = ("at", "within", "of", "always", "tolerate")
"""The keys that may appear next to the name of a check."""
FORM_LENGTH_MAX = 120
"""Maximum length of a corrected form in an error message."""
OTHER_WORDS: Mapping[str, str] = {
    "wait": "`after: 10s` on the next step, or `duration: 10s` at the top",
    "sleep": "`after: 10s` on the next step, or `duration: 10s` at the top",
    "add": "`start: 3` for three new nodes, or `start: [NAME, …]`",
    "exec": "`run`",
    "shell": "`run`",
    "script": "`run`",
    "command": "`run`",
    "crash": "`kill`",
    "stop": "`kill`, `leave` or `pause`",
    "freeze": "`pause`",
    "unpause": "`resume`",
    "continue": "`resume`",
    "reboot": "`restart`",
    "isolate": "`partition`",
    "split": "`partition`",
    "disconnect": "`partition`",
    "reconnect": "`heal`",
    "delay": "`latency`",
    "drop": "`loss`",
    "packet-loss": "`loss`",
    "alive": "`status: {of: node-1, as: alive}`",
    "failed": "`status: {of: node-1, as: failed}`",
    "left": "`status: {of: node-1, as: left}`",
    "no-false-positives": "`false-positives: 0`",
}
"""Maps the names that other tools use for steps and checks to swimnomad's names."""
NOT_STEPS: Mapping[str, str] = {
    "expect": "checks go under `expect` at the top; give the previous step `id: cut`, and write"
    " `{status: {of: node-1, as: failed, seen-by: node-3}, within: 20s, of: cut}` there",
    "http": "a scenario file cannot send HTTP requests itself; check a member list with `status`"
    " under `expect`, write `run: curl …`, or use a Python script (docs/how-to/python.md)",
}
"""The errors for things that users try as steps, and that no step does."""

Nodes = Mapping[str, yaml.Node]
Word = type[StepKind] | type[CheckKind]


def why_not_on_top(key: str, node: yaml.Node) -> str:
    """Return the valid top-level keys, and the section that an unknown key belongs in."""
    for section, keys in (("cluster", cluster_fields()), ("network", fields_of(NetworkSpec))):
        if key in keys:
            return _with_form(", ".join(TOP_KEYS), f"{section}: {{{key}: {flow(node)}}}")
    return choices(key, TOP_KEYS)


def why_unknown(kind: str, word: str, known: Mapping[str, Word]) -> str:
    """Return the error for an unknown step, check or condition; empty if the name is known."""
    if word in known:
        return ""
    if word in STEPS:
        return f"{word} is a step; move it under `steps`"
    if word in CHECKS:
        where = f", or write `after: {word}`" if is_condition(CHECKS[word]) else ""
        return f"{word} is a check; move it under `expect`{where}"
    if kind == "step" and word in NOT_STEPS:
        return NOT_STEPS[word]
    text = f"unknown {kind}; expected one of {choices(word, known)}"
    if other := OTHER_WORDS.get(word.lower().replace("_", "-")):
        return f"{text}; write {other}"
    # `kill node-1` and `kill:node-1` are one word to YAML.
    first, _, rest = word.replace(":", " ", 1).partition(" ")
    return f"{text}; write `{first}: {rest.strip()}`" if first in known and rest.strip() else text


def why_not_one(kind: str, found: Nodes, known: Mapping[str, Word], beside: Sequence[str]) -> str:
    """Return the error for a mapping that has no step or check name, or several."""
    words = [name for name in found if name not in beside]
    recognized = [word for word in words if word in known]
    if len(recognized) != 1 or len(words) == 1:
        rows = " (start each one with its own `-`)" if len(recognized) > 1 else ""
        return (
            f"expected one {kind}{rows}, got {', '.join(words) or 'none'}; "
            f"the {kind}s are {', '.join(known)}"
        )
    (word,) = recognized
    strays = [name for name in words if name != word]
    fields = _fields(known[word])
    first = found[word]
    if all(is_empty(found[name]) for name in strays) and not is_empty(first):
        # In a flow mapping, a comma outside brackets ends the value: {kill: node-1, node-2}.
        return f"a list needs brackets; write `{word}: [{', '.join([flow(first), *strays])}]`"
    for name in strays:
        if name not in fields:
            if kind == "condition":
                return _wait(name, found[name])
            return f"unexpected key {name}; {_beside(word, name, beside)}"
    belongs = "belongs" if len(strays) == 1 else "belong"
    given = arguments_of(known[word], first)
    if not given and not is_empty(first) and "of" in fields:
        given = {"of": first}  # {status: node-3, as: failed}
    moved = {name: found[name] for name in strays}
    text = f"{', '.join(strays)} {belongs} to the arguments of {word}"
    return _with_form(text, _form(word, given | moved))


def accepts_true(known: Word) -> bool:
    """Return whether `true` stands for a step or check without arguments.

    It does not for a check that limits a count: `flaps: true` would mean that there are no flaps.
    """
    return known.SHORT != "max" and not any(field.required for field in fields_of(known).values())


def why_misplaced(kind: str, word: str, found: Nodes, known: Word, beside: Sequence[str]) -> str:
    """Return the error for misplaced arguments of a step or check; empty if there is none."""
    given, fields = arguments_of(known, found[word]), _fields(known)
    if kind == "check" and not fields and isinstance(found[word], yaml.ScalarNode):
        time = found[word].value.removeprefix("within ")
        if time == "bound" or is_duration(time):
            return f"the time limit goes next to {word}; write `{{{word}: true, within: {time}}}`"
        return ""
    strays = {name: node for name, node in given.items() if name not in fields}
    rest = {name: node for name, node in given.items() if name in fields}
    if not strays:
        if "of" in found and fields.get("of") and "of" not in given:
            text = f"{word} needs its own `of`; the `of` next to it names a step"
            return _with_form(text, _form(word, {"of": found["of"]} | given))
        return ""
    names, verb = ", ".join(strays), "goes" if len(strays) == 1 else "go"
    if kind == "condition":
        first = next(iter(strays))
        return _wait(first, strays[first]) if first in _WAITS else ""
    if list(strays) == ["random"] and known.SHORT == "target":
        target = f"random {flow(strays['random'])}"
        form = f"{{{_pairs(rest)}target: {target}}}" if rest else target
        return _with_form("unexpected key random", f"{word}: {form}")
    if "for" in strays and _lasts_until(word):
        return f"unexpected key for; {_beside(word, 'for', beside)}"
    if "delay" in fields and all(name in DISTRIBUTIONS for name in strays):
        text = f"{names} {verb} inside delay"
        return _with_form(text, f"{word}: {{{_pairs(rest)}delay: {{{_pairs(strays)[:-2]}}}}}")
    if word == "status" and [flow(node) for node in strays.values()] in _STATUSES:
        return f"unexpected key {names}; write `status: {{of: {names}, as: {flow(given[names])}}}`"
    if all(name in beside for name in strays):
        text = f"{names} {verb} next to {word}, not inside it"
        return _with_form(text, f"{{{_form(word, rest)}, {_pairs(strays)[:-2]}}}")
    return ""


_STATUSES = (["alive"], ["failed"], ["left"], ["none"])
_WAITS = ("timeout", "within", "at", "for")
"""Keys that users commonly mistake for a condition's timeout."""


def _wait(name: str, node: yaml.Node) -> str:
    """Return the error for an extra key next to a condition."""
    if name not in _WAITS:
        return f"unexpected key {name}; expected a single condition"
    text = f"unexpected key {name}; the timeout of a condition goes next to `after`"
    return _with_form(text, f"timeout: {flow(node)}")


def _beside(word: str, name: str, beside: Sequence[str]) -> str:
    if name == "for" and (end := _lasts_until(word)):
        return f"a {word} lasts until a {end} step"
    return f"the keys next to {word} can be {choices(name, beside)}"


def _lasts_until(word: str) -> str:
    """Return the step that ends the effect of a step without `for`; empty if there is none."""
    end = STEPS[word].ENDED_BY if word in STEPS else ""
    return end if end in STEPS else ""


def flow(node: yaml.Node) -> str:
    """Format a node as one line of flow-style YAML."""
    match node:
        case yaml.ScalarNode(value=str(text)):
            is_plain = text.isprintable() and (not node.style or node.style in "|>")
            return text if is_plain else repr(text)
        case yaml.SequenceNode(value=items):
            return f"[{', '.join(map(flow, items))}]"
        case yaml.MappingNode(value=pairs):
            return f"{{{', '.join(f'{flow(key)}: {flow(value)}' for key, value in pairs)}}}"
        case _:
            raise AssertionError(f"no form for {node}")


def _with_form(text: str, form: str) -> str:
    return f"{text}; write `{form}`" if len(form) <= FORM_LENGTH_MAX else text


def _form(word: str, arguments: Nodes) -> str:
    if arguments:
        return f"{word}: {{{_pairs(arguments)[:-2]}}}"
    kind = CHECKS.get(word) or STEPS.get(word)
    return f"{word}: true" if kind is None or accepts_true(kind) else f"{word}: "


def _pairs(arguments: Nodes) -> str:
    """Format keys and values, each pair followed by a comma."""
    return "".join(f"{name}: {flow(one)}, " for name, one in arguments.items())


def arguments_of(word: type[msgspec.Struct], node: yaml.Node) -> dict[str, yaml.Node]:
    """Return the nodes of a struct's fields by key, expanding the short forms."""
    items = node.value if isinstance(node, yaml.SequenceNode) else []
    if word is PartitionStep and any(isinstance(item, yaml.SequenceNode) for item in items):
        sides = dict(zip(("side", "against"), items, strict=False))
        if further := items[2:]:
            sides["groups"] = yaml.SequenceNode(node.tag, further, node.start_mark, None)
        return sides
    if plain_bool(node) and issubclass(word, StepKind | CheckKind) and accepts_true(word):
        return {}
    if isinstance(node, yaml.MappingNode):
        return {key.value: value for key, value in node.value if isinstance(key, yaml.ScalarNode)}
    short = getattr(word, "SHORT", "")
    return {short: node} if short and not is_empty(node) else {}


def _fields(word: Word) -> dict[str, bool]:
    """Map each argument name of a step or check to whether it is required."""
    return {name: field.required for name, field in fields_of(word).items()}
