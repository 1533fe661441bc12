"""Reads latencies and bandwidths, each of which has several forms in a file."""

from functools import partial
from itertools import pairwise
from typing import Final

import msgspec
import yaml

from swimnomad.base.faults import Bandwidth
from swimnomad.base.latency import QUANTILES_MAX, Latency
from swimnomad.base.suggestions import choices
from swimnomad.base.yaml_nodes import is_empty
from swimnomad.errors import OutOfRange, UsageError
from swimnomad.scenario.files.document import Document, show
from swimnomad.scenario.spec.scalars import QUANTITIES, parse_or
from swimnomad.scenario.spec.units import parse_bytes, parse_duration, parse_share

LATENCIES: dict[str, tuple[str, str]] = {
    "constant": ("duration", ""),
    "uniform": ("duration", "duration"),
    "normal": ("duration", "duration"),
    "lognormal": ("duration", "number"),
    "pareto": ("duration", "number"),
}
"""The parameter types of each distribution."""
TRACES = ("trace", "shuffled")
"""The latencies given as a list of delays, replayed in order or sampled at random."""
QUANTILES: Final = "quantiles"
"""The latency given as a mapping from quantiles to delays."""
DISTRIBUTIONS = (*LATENCIES, *TRACES, QUANTILES)
_PLACES = {"a": "[0]", "b": "[1]", "rate": ".rate", "queue_bytes": ".queue"}
"""The key suffix in scenario files for each field of a latency or bandwidth."""
_BARE = (("b", "lognormal"), ("b", "pareto"))
"""The latency parameters that are plain numbers rather than durations."""


def read_latency(document: Document, node: yaml.Node, key: str) -> Latency:
    """Parse `5ms`, or a distribution with its parameters, such as `{uniform: [1ms, 3ms]}`."""
    if isinstance(node, yaml.ScalarNode) and not is_empty(node):
        read = parse_or(parse_duration, f"or one of {', '.join(DISTRIBUTIONS)}")
        latency = Latency("constant", document.quantity(node, key, read))
        _check_range(document, latency, node, key)
        return latency
    found = document.pairs(node, key)
    for trace in TRACES:
        if list(found) == [trace]:
            return _trace(document, found[trace], f"{key}.{trace}", trace)
    if list(found) == [QUANTILES]:
        return _quantiles(document, found[QUANTILES], f"{key}.{QUANTILES}")
    if len(found) != 1 or next(iter(found)) not in LATENCIES:
        names = ", ".join(found) or "nothing"
        allowed = choices(names, DISTRIBUTIONS)
        document.fail(node, key, f"invalid latency ({names}); expected 5ms or one of {allowed}")
    ((name, value),) = found.items()
    key = f"{key}.{name}"
    parameters = value.value if isinstance(value, yaml.SequenceNode) else [value]
    wanted = [one for one in LATENCIES[name] if one]
    if len(parameters) != len(wanted):
        what = ", ".join(wanted)
        document.fail(value, key, f"expected a list of the form [{what}], got {show(value)}")
    numbers = [
        document.quantity(item, key, QUANTITIES[quantity])
        for item, quantity in zip(parameters, wanted, strict=True)
    ]
    latency = msgspec.convert({"kind": name, "a": numbers[0]}, Latency)
    if len(numbers) == 2:
        latency = msgspec.structs.replace(latency, b=numbers[1])
    _check_range(document, latency, value, key)
    return latency


def _quantiles(document: Document, node: yaml.Node, key: str) -> Latency:
    """Parse quantiles such as `{50%: 1ms, 99%: 4ms}`."""
    delays: dict[float, float] = {}
    for name, value in document.pairs(node, key).items():
        try:
            share = parse_share(name)
        except UsageError as error:
            document.fail(value, key, str(error))
        if share in delays:
            document.fail(value, f"{key}.{name}", "duplicate quantile")
        delays[share] = document.quantity(value, f"{key}.{name}", parse_duration)
    if not 2 <= len(delays) <= QUANTILES_MAX:
        allowed = f"2 to {QUANTILES_MAX} quantiles, such as {{50%: 1ms, 99%: 4ms}}"
        document.fail(node, key, f"expected {allowed}, got {len(delays)}")
    shares = tuple(sorted(delays))
    latency = Latency(QUANTILES, values=tuple(map(delays.__getitem__, shares)), shares=shares)
    for (low, less), (high, more) in pairwise(zip(shares, latency.values, strict=True)):
        if more < less:
            found = f"{more:g} s for {high:.6g} after {less:g} s for {low:.6g}"
            document.fail(node, key, f"delays must not decrease, got {found}")
    _check_range(document, latency, node, key)
    return latency


def _trace(document: Document, node: yaml.Node, key: str, kind: str) -> Latency:
    """Parse a list such as `[1ms, 4ms]`, or the name of a trace file."""
    shuffled = kind == "shuffled"
    if isinstance(node, yaml.SequenceNode) and node.value:
        delays = tuple(
            document.quantity(item, f"{key}[{place}]", parse_duration)
            for place, item in enumerate(node.value)
        )
        latency = Latency("trace", values=delays, shuffled=shuffled)
    elif isinstance(node, yaml.ScalarNode) and not is_empty(node):
        read = partial(document.traces.from_file, quotable=document.quotable, shuffled=shuffled)
        latency = document.quantity(node, key, read)
    else:
        found = "nothing" if is_empty(node) or not node.value else show(node)
        allowed = "a list of durations or the name of a trace file"
        document.fail(node, key, f"expected {allowed}, got {found}")
    _check_range(document, latency, node, key)
    try:
        document.traces.add(latency)
    except UsageError as error:
        document.fail(node, key, str(error))
    return latency


def read_bandwidth(document: Document, node: yaml.Node, key: str) -> Bandwidth:
    """Parse `10Mbit`, or `{rate: 10Mbit, queue: 64kB}`."""
    if isinstance(node, yaml.ScalarNode) and not is_empty(node):
        found: dict[str, yaml.Node] = {"rate": node}
    else:
        found = document.pairs(node, key)
    for name, value in found.items():
        if name not in ("rate", "queue"):
            document.fail(value, f"{key}.{name}", "unknown key; expected one of rate, queue")
    if "rate" not in found:
        document.fail(node, key, "rate is missing")
    bandwidth = Bandwidth(document.quantity(found["rate"], f"{key}.rate", parse_bytes))
    if "queue" in found:
        queue = document.quantity(found["queue"], f"{key}.queue", parse_bytes)
        bandwidth = msgspec.structs.replace(bandwidth, queue_bytes=int(queue))
    _check_range(document, bandwidth, node, key)
    return bandwidth


def _check_range(document: Document, value: Latency | Bandwidth, node: yaml.Node, key: str) -> None:
    """Raise an error if a distribution or bandwidth parameter is out of range."""
    try:
        value.validate("")
    except OutOfRange as error:
        field = error.field.removeprefix(".")
        place, unit = _PLACES.get(field, field.removeprefix("values")), ""
        if isinstance(value, Latency):
            place = "" if value.kind == "constant" else place
            unit = "" if (field, value.kind) in _BARE else " s"
        allowed = f"{error.low:g} to {error.high:g}{unit}"
        document.fail(node, f"{key}{place}", f"expected {allowed}, got {error.value:g}{unit}")
    except UsageError as error:
        document.fail(node, key, str(error))
