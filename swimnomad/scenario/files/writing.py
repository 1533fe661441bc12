"""Writes a scenario as YAML, so that `load_text(to_yaml(s)) == s`.

The output is meant to be read: defaults are omitted, a single element has no brackets, and
arguments use their short form where possible. `reading.py` describes the forms.

Traces are written as lists of delays, so the output does not depend on other files.
"""

import typing
from collections.abc import Container
from typing import Annotated, Any

import msgspec
import yaml

from swimnomad.base.faults import Bandwidth
from swimnomad.base.latency import Latency
from swimnomad.base.values import Value
from swimnomad.scenario.files.link_values import LATENCIES, QUANTILES
from swimnomad.scenario.files.programs import named_modules
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.spec.settings import SETTING_KINDS
from swimnomad.scenario.spec.units import write_bytes, write_duration, write_share, write_signed
from swimnomad.scenario.steps.base.check import CheckKind, Condition, Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT, StepKind, TimedStep
lazy from swimnomad.base.user_code.modules import resolve
lazy from swimnomad.protocol.swim.policy import Policy
lazy from swimnomad.protocol.swim.policy_calls import choice_of, instance_of

LINE_WIDTH = 100


def to_yaml(scenario: Scenario, comment: str = "") -> str:
    """Return a scenario as YAML.

    Args:
        scenario: The scenario; all its text must be printable.
        comment: Header comment lines, without `#`.
    """
    document: dict[str, object] = {"name": scenario.name}
    if scenario.description:
        document["description"] = scenario.description
    modules = named_modules(scenario)
    for module in modules:
        module.check_portable()
    if modules:
        document["modules"] = [module.path or module.name for module in modules]
    document["cluster"] = _cluster(scenario.cluster)
    if network := _fields(scenario.network):
        document["network"] = network
    if scenario.duration:
        document["duration"] = write_duration(scenario.duration)
    if scenario.settle:
        document["settle"] = write_duration(scenario.settle)
    if scenario.skip_idle:
        document["skip-idle"] = True
    if scenario.exact_timing:
        document["exact-timing"] = True
    if scenario.drill:
        document["drill"] = True
    if scenario.steps:
        document["steps"] = [_step(step) for step in scenario.steps]
    if scenario.expect:
        document["expect"] = [_expectation(one) for one in scenario.expect]
    if modules or scenario.figures:  # Without the key, all figures of the modules would count.
        document["figures"] = [resolve(figure).word for figure in scenario.figures]
    return _text(document, comment)


def step_text(step: TimedStep) -> str:
    """Return a step as one line of YAML."""
    return yaml.safe_dump(_step(step), default_flow_style=True, sort_keys=False, width=1e9).strip()


def network_to_yaml(network: NetworkSpec, comment: str = "") -> str:
    """Return a network as YAML that `read_network` loads to an equal value.

    Args:
        network: The network.
        comment: Header comment lines, without `#`.
    """
    return _text(_fields(network), comment)


def _cluster(cluster: ScenarioCluster) -> dict[str, object]:
    """Return the `cluster` section. It always has the size, and the product or the profile."""
    size = {} if cluster.regions or cluster.zones else {"nodes": _annotated(cluster.nodes, "nodes")}
    timings = {"product": cluster.product} if cluster.product else {"profile": cluster.profile}
    written = {**size, **timings, **_fields(cluster)}
    for keys in cluster.feature_keys:
        written |= _fields(keys)
    implied = ScenarioCluster(product=cluster.product)
    if cluster.product and cluster.profile == implied.profile and not cluster.has_wan_pool:
        del written["profile"]
    if cluster.compat == implied.compat:
        del written["compat"]
    return written


def _text(document: dict[str, object], comment: str) -> str:
    head = "".join(f"# {line}".rstrip() + "\n" for line in comment.splitlines())
    body: str = yaml.dump(
        document, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=LINE_WIDTH
    )
    return head + body


class _Dumper(yaml.SafeDumper):
    """A YAML dumper that uses flow style where it fits, and never writes aliases."""

    _is_outside = True

    def ignore_aliases(self, data: object) -> bool:
        return True

    def represent_scalar(self, tag: str, value: str, style: str | None = None) -> yaml.ScalarNode:
        # Only double quotes preserve the line break U+0085.
        return super().represent_scalar(tag, value, '"' if "\x85" in value else style)

    def represent_mapping(self, tag: str, mapping: Any, flow_style: bool | None = None) -> Any:  # noqa: ANN401 - as the base has it
        is_outside, self._is_outside = self._is_outside, False
        in_line = not is_outside and _is_line(mapping)
        return super().represent_mapping(tag, mapping, flow_style=in_line)

    def represent_sequence(self, tag: str, sequence: Any, flow_style: bool | None = None) -> Any:  # noqa: ANN401 - as the base has it
        # Wrap a long list of scalars, such as a trace, instead of using one line for each.
        return super().represent_sequence(tag, sequence, flow_style=not _has_rows(sequence))


def _is_line(value: Any) -> bool:  # noqa: ANN401 - what a document is made of
    return len(str(value)) <= LINE_WIDTH - 10 and not _has_rows(value)


def _has_rows(value: Any) -> bool:  # noqa: ANN401 - what a document is made of
    """Return whether a value contains a list of mappings, such as steps or checks."""
    if isinstance(value, dict):
        return any(_has_rows(item) for item in value.values())
    return isinstance(value, list) and any(isinstance(item, dict) for item in value)


def _step(step: TimedStep) -> dict[str, object]:
    written: dict[str, object] = {}
    if step.at is not None:
        written["at"] = write_duration(step.at)
    if step.after is not None:
        written["after"] = _after(step.after)
    if step.timeout != STEP_TIMEOUT:
        written["timeout"] = write_duration(step.timeout)
    written[step.word] = _arguments(step.args)
    if step.id:
        written["id"] = step.id
    if step.background:
        written["background"] = True
    return written


def _after(after: float | Condition) -> object:
    if not isinstance(after, Condition):
        return write_duration(after)
    value = _arguments(after.args)
    # A bare word, which only means a condition if nothing is said about it.
    return after.word if value == {} else {after.word: value}


def _expectation(expectation: Expectation) -> dict[str, object]:
    written: dict[str, object] = {expectation.word: _arguments(expectation.args)}
    if expectation.at is not None:
        written["at"] = write_duration(expectation.at)
    if expectation.within is not None:
        within = expectation.within
        written["within"] = within if isinstance(within, str) else write_duration(within)
    if expectation.of:
        written["of"] = expectation.of
    if expectation.always:
        written["always"] = True
    if expectation.tolerate is not None:
        written["tolerate"] = write_duration(expectation.tolerate)
    return written


def _arguments(args: StepKind | CheckKind) -> object:
    """Return the arguments of a step or check, in short form if that is sufficient."""
    if isinstance(args, StepKind) and args.inner_steps:
        written = _fields(args, ("wait", "steps"))
        if args.inner_wait is not None:
            written["wait"] = _after(args.inner_wait)
        return {**written, "steps": [_step(step) for step in args.inner_steps]}
    fields = _fields(args)
    short = args.SHORT
    if list(fields) == [short] and not isinstance(fields[short], dict):
        return fields[short]
    return fields


def _fields(value: msgspec.Struct, omitted: Container[str] = ()) -> dict[str, object]:
    """Return the non-default fields of a struct, by their keys in scenario files."""
    kind = type(value)
    hints = typing.get_type_hints(kind, include_extras=True)
    written: dict[str, object] = {}
    for key, field in fields_of(kind).items():
        found = getattr(value, field.name)
        default = field.default
        if field.default_factory is not msgspec.NODEFAULT:
            default = field.default_factory()
        if key not in omitted and (field.required or found != default):
            written[key] = written_value(found, hints[field.name])
    return written


def written_value(value: Any, kind: Any) -> object:  # noqa: ANN401 - any value of the model
    """Return a value of the type `kind` in the form that it has in a file."""
    if typing.get_origin(kind) is Annotated:
        return _annotated(value, typing.get_args(kind)[1])
    options = [one for one in typing.get_args(kind) if one is not type(None)]
    if value is None:
        return None
    if isinstance(value, tuple):
        items = [written_value(item, options[0]) for item in value]
        # Without brackets, an empty string would be read as no value.
        return items[0] if len(items) == 1 and not isinstance(items[0], list) else items
    if isinstance(value, dict):
        return {name: written_value(item, options[1]) for name, item in value.items()}
    if isinstance(value, Latency):
        return _latency(value)
    if isinstance(value, Bandwidth):
        return {"rate": write_bytes(value.rate), "queue": write_bytes(value.queue_bytes)}
    if isinstance(value, Value):
        return _fields(value)
    if len(options) == 1 and typing.get_origin(options[0]) is Annotated:
        return written_value(value, options[0])
    return value


def _annotated(value: Any, marker: str) -> object:  # noqa: ANN401 - any value of the model
    match marker:
        case "nodes" | "selection":
            return value if isinstance(value, int) else list(value)
        case "product" | "key" | "target":
            return value
        case "policy":
            return value if isinstance(value, str) else written_policy(instance_of(value))
        case "settings":
            return {name: written_value(item, SETTING_KINDS[name]) for name, item in value.items()}
        case _:
            return _QUANTITIES[marker](value)


def written_policy(policy: Policy) -> object:
    """Return the name of a policy, or a mapping with that name and the parameters that are set."""
    name, parameters = resolve(choice_of(policy).code).word, _fields(policy)
    return {"name": name, **parameters} if parameters else name


def _latency(latency: Latency) -> object:
    if latency.kind == "constant":
        return write_duration(latency.a)
    if latency.kind == "trace":
        kind = "shuffled" if latency.shuffled else "trace"
        return {kind: [write_duration(value) for value in latency.values]}
    if latency.kind == QUANTILES:
        rows = zip(latency.shares or (), latency.values, strict=True)
        return {QUANTILES: {write_share(share): write_duration(delay) for share, delay in rows}}
    first, second = LATENCIES[latency.kind]
    return {latency.kind: [_QUANTITIES[first](latency.a), _QUANTITIES[second](latency.b)]}


_QUANTITIES: dict[str, typing.Callable[[Any], object]] = {
    "duration": write_duration,
    "period": write_duration,
    "signed": write_signed,
    "share": write_share,
    "bytes": write_bytes,
    "number": lambda number: number,
}
