"""Phrases that the rules' sentences have in common."""

import math
from collections.abc import Callable, Sequence
from statistics import median
from string import Formatter

from swimnomad.base.prose import NAMES_SHOWN_MAX, listed
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import Exchange

_UNNAMED = "the writer of "


def node_text(case: PoolCase, node: str) -> str:
    """Return a node's name, or a description if only its log is known."""
    logs = case.writers.get(node)
    return _UNNAMED + node if logs and not logs[0].named else node


def nodes_text(case: PoolCase, nodes: Sequence[str]) -> str:
    """Return `a, b and c`, or `a, b, c and 9 others`."""
    names = [node_text(case, node) for node in nodes[:NAMES_SHOWN_MAX]]
    if len(nodes) > NAMES_SHOWN_MAX:
        names[-1] = f"{len(nodes) - NAMES_SHOWN_MAX + 1:,} others"
    return listed(names) if names else "its peers"


def fill_template(case: PoolCase, template: str, nodes: Sequence[str] = ()) -> str:
    """Fill in the placeholders of a rule's text. Return "" if the product lacks one of them."""
    product = case.product
    multiplier = product.settings.get("suspicion_mult")
    values = {
        **case.hints._asdict(),
        "node": nodes_text(case, nodes) if nodes else "each node",
        "transports": "UDP and TCP" if product.packets == "udp" else "TCP",
        "patience": f"a longer suspicion timeout (`{multiplier}`)" if multiplier else "",
        "raft_timing": product.agent_settings.get("raft_multiplier", ""),
    }
    used = (name for _, name, _, _ in Formatter().parse(template) if name)
    return template.format(**values) if all(values[name] for name in used) else ""


def lasting(case: PoolCase, seconds: float, *, is_minimum: bool = False) -> str:
    """Return ` for about 10 s`, or "" if the duration is unknown or negligible.

    Set `is_minimum` if the logs do not show the end, which gives ` for at least 10 s`. For a series
    of symptoms, use `lasting_between`.
    """
    text = _duration(case, seconds, math.floor if is_minimum else round)
    return text and f" for {'at least' if is_minimum else 'about'} {text}"


def lasting_each(case: PoolCase, lengths: Sequence[float]) -> str:
    """Like `lasting`, for several episodes. Give their range unless the median is typical."""
    typical, shortest, longest = median(lengths), min(lengths), max(lengths)
    # The logs show a start or an end only at the next probe.
    tolerance = max(typical / 2, case.slack)
    is_typical = median(abs(length - typical) for length in lengths) <= tolerance
    if is_typical or not case.logs.timed:
        return lasting(case, typical)
    low, high = (_duration(case, max(length, 1), round) for length in (shortest, longest))
    return f" for about {low} to {high}"


def lasting_between(case: PoolCase, start: float, end: float) -> str:
    """Like `lasting`, for the time from a first symptom to a last one.

    The duration is a minimum unless the logs have a quiet period both before and after it.
    """
    is_cut = start - case.logs.start <= case.slack or case.logs.end - end <= case.gap
    return lasting(case, end - start, is_minimum=is_cut)


def at_logs_end(case: PoolCase, start: float) -> str:
    """Return `when the logs end, 9 min later`, for an episode that has no end in the logs."""
    text = _duration(case, case.logs.end - start, round)
    return f"when the logs end, {text} later" if text else "when the logs end"


def in_contact_again(case: PoolCase, exchange: Exchange, start: float) -> str:
    """Return `in contact with n2 again 90 s later`, for a fault that began at `start`."""
    text = _duration(case, exchange.time - start, round)
    return f"in contact with {node_text(case, exchange.peer)} again{text and f' {text} later'}"


def _duration(case: PoolCase, seconds: float, rounded: Callable[[float], int]) -> str:
    if not case.logs.timed or seconds < 1:
        return ""
    for unit, size in (("h", 3600), ("min", 60)):
        if seconds >= 2 * size:
            return f"{rounded(seconds / size)} {unit}"
    return f"{rounded(seconds)} s"


def capitalised(text: str) -> str:
    """Capitalise the start of a sentence unless it is a name, whose case matters."""
    return text[0].upper() + text[1:] if text.startswith(_UNNAMED) else text
