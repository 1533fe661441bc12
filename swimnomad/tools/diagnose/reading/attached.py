"""Adds what is known about an attached cluster to its logs, which are named `NODE.log`."""

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated
from swimnomad.clusters.history import PastFault
from swimnomad.products.catalog import BY_NAME
from swimnomad.tools.diagnose.model import Logs
from swimnomad.tools.diagnose.reading.writers import is_alike

_LISTED_MAX = 10


def with_history(logs: Logs, history: Sequence[PastFault]) -> Logs:
    """Return the logs with the injected faults, and with node names in place of random ones."""
    log_format = BY_NAME[logs.product].logs
    if log_format and log_format.random_names:
        logs = _with_node_names(logs)
    if not history:
        return logs
    texts = [
        f"{fault.kind} {abbreviated(fault.nodes)}" if fault.nodes else fault.kind
        for fault in reversed(history)
    ]
    note = f"Faults that swimnomad injected, latest first: {abbreviated(texts, _LISTED_MAX)}."
    return replace(logs, injected=history, notes=[*logs.notes, note])


def _with_node_names(logs: Logs) -> Logs:
    nodes = {log.name: log.files[0].removesuffix(".log") for log in logs.logs if log.named}
    if all(is_alike(node, member) for member, node in nodes.items()):
        return logs  # dskit only adds a random suffix.

    def renamed(member: str) -> str:
        return nodes.get(member, member)

    events = [
        replace(
            event,
            writer=renamed(event.writer),
            subject=renamed(event.subject),
            other=renamed(event.other),
        )
        for event in logs.events
    ]
    members: dict[str, list[str]] = {}
    for member, hosts in logs.members.items():
        known = members.setdefault(renamed(member), [])
        known += [host for host in hosts if host not in known]
    names = abbreviated([f"{member} is {node}" for member, node in nodes.items()], _LISTED_MAX)
    return replace(
        logs,
        events=events,
        logs=[replace(log, name=renamed(log.name)) for log in logs.logs],
        members=members,
        has_node_names=True,
        notes=[*logs.notes, f"Member names in the logs: {names}."],
    )
