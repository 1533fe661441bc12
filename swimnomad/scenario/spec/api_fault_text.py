"""Describes a fault of the HTTP API, with the units of scenario files."""

from swimnomad.base.faults import ApiFault
from swimnomad.scenario.spec.units import show_short, write_share


def requests_text(fault: ApiFault) -> str:
    """Describe the requests that a fault hits, such as `50% of the requests for /v1/agent`."""
    requests = "all requests" if fault.rate == 1 else f"{write_share(fault.rate)} of the requests"
    return requests if fault.path == "/" else f"{requests} for {fault.path}"


def effects_text(fault: ApiFault) -> str:
    """Describe what happens to them, such as `delay of 2 s, status 500`."""
    effects = {
        f"delay of {show_short(fault.delay)}": fault.delay,
        "hang": fault.hang,
        "connection reset": fault.reset,
        f"status {fault.status}": fault.status,
    }
    return ", ".join(text for text, is_set in effects.items() if is_set)
