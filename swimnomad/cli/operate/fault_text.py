"""Human-readable descriptions of link faults, with the units of scenario files."""

from collections.abc import Iterator

from swimnomad.base.faults import Burst, LinkFault
from swimnomad.base.latency import Latency
from swimnomad.scenario.spec.api_fault_text import effects_text, requests_text
from swimnomad.scenario.spec.units import write_bytes, write_duration, write_share

HOSTS_SHOWN = 3
"""Number of addresses to list before summarizing the rest as a count."""


def effects_of(fault: LinkFault) -> str:
    """Describe the effects of a fault, such as `loss 20%, delay 50ms`."""
    return ", ".join(_effects(fault)) or "none"


def hosts_of(fault: LinkFault) -> str:
    """Describe the remote hosts that a fault applies to."""
    if not fault.hosts:
        return "all hosts"
    more = len(fault.hosts) - HOSTS_SHOWN
    return ", ".join(fault.hosts[:HOSTS_SHOWN]) + (f" and {more} more" if more > 0 else "")


def _effects(fault: LinkFault) -> Iterator[str]:
    if fault.api:
        yield f"HTTP API, {requests_text(fault.api)}: {effects_text(fault.api)}"
    if fault.blocked:
        yield "blocked"
    if fault.held:
        yield "held"
    if fault.loss:
        yield f"loss {write_share(fault.loss)}"
    if fault.burst is not None:
        yield _burst(fault.burst)
    if fault.latency is not None:
        yield f"delay {_latency(fault.latency)}"
    for word in ("duplicate", "corrupt"):
        if rate := getattr(fault, word):
            yield f"{word} {write_share(rate)}"
    if fault.reorder:
        yield f"reorder {write_share(fault.reorder)} by up to {write_duration(fault.reorder_delay)}"
    if fault.bandwidth is not None:
        yield f"bandwidth {write_bytes(fault.bandwidth.rate)}/s"
    if fault.mtu:
        yield f"mtu {fault.mtu}"


def _burst(burst: Burst) -> str:
    turns = burst.enter + burst.leave
    rate = (burst.enter * burst.loss + burst.leave * burst.loss_good) / turns if turns else 0.0
    length = f"of {1 / burst.leave:.3g}" if burst.leave else "that never end"
    return f"loss {write_share(round(rate, 4))} in bursts {length}"


def _latency(latency: Latency) -> str:
    match latency.kind:
        case "constant":
            return write_duration(latency.a)
        case "uniform":
            return f"{write_duration(latency.a)} to {write_duration(latency.b)}"
        case "normal":
            return f"normal {write_duration(latency.a)}, {write_duration(latency.b)}"
        case "trace":
            return f"from a trace of length {len(latency.values)}"
        case "quantiles":
            low, half, high = (write_duration(latency.quantile(rate)) for rate in (0.0, 0.5, 1.0))
            return f"{low} to {high}, median {half}"
        case _:
            return f"{latency.kind} {write_duration(latency.a)}, {latency.b:g}"
