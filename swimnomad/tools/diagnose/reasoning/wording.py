"""Phrases that the rules' sentences have in common."""

from __future__ import annotations

from collections.abc import Sequence
from string import Formatter

from swimnomad.base.prose import NAMES_SHOWN_MAX, listed
from swimnomad.tools.diagnose.reasoning.case import PoolCase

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
        **product.hints._asdict(),
        "node": nodes_text(case, nodes) if nodes else "each node",
        "transports": "UDP and TCP" if product.packets == "udp" else "TCP",
        "patience": f"a longer suspicion timeout (`{multiplier}`)" if multiplier else "",
        "raft_timing": product.agent_settings.get("raft_multiplier", ""),
    }
    used = (name for _, name, _, _ in Formatter().parse(template) if name)
    return template.format(**values) if all(values[name] for name in used) else ""


def lasting(case: PoolCase, seconds: float, *, is_minimum: bool = False) -> str:
    """Return ` for about 10 s`, or nothing if the duration is unknown or negligible."""
    if not case.logs.timed or seconds < 1:
        return ""
    precision = "at least" if is_minimum else "about"
    for unit, size in (("h", 3600), ("min", 60)):
        if seconds >= 2 * size:
            return f" for {precision} {seconds / size:.0f} {unit}"
    return f" for {precision} {seconds:.0f} s"


def reaches_log_ends(case: PoolCase, start: float, end: float) -> bool:
    """Return whether a period may have started before the logs do, or may outlast them."""
    return start - case.logs.start <= case.slack or case.logs.end - end <= case.slack


def lasting_between(case: PoolCase, start: float, end: float) -> str:
    """Like `lasting`, for a period of symptoms that the logs may show only in part."""
    return lasting(case, end - start, is_minimum=reaches_log_ends(case, start, end))


def capitalised(text: str) -> str:
    """Capitalise the start of a sentence unless it is a name, whose case matters."""
    return text[0].upper() + text[1:] if text.startswith(_UNNAMED) else text
