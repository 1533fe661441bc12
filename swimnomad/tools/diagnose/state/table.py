"""The report's table of who sees what."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from xml.etree.ElementTree import Element

from swimnomad.base.prose import abbreviated, natural_order
from swimnomad.products.state.views import NodeView, Reading
from swimnomad.tools.report.markup import table, tag

_UNKNOWN = "–"


def who_sees_what(reading: Reading) -> Iterator[Element]:
    """Yield a section with one row for each node that was asked."""
    views = reading.views
    names = {view.raft_address: view.name for view in views if view.raft_address}
    for member in (member for view in views for member in view.members or ()):
        names.setdefault(member.raft_address, member.name)
    columns: dict[str, list[str]] = {
        "Node": [view.name for view in views],
        "API": [view.url if view.has_answered else view.problem for view in views],
        "Leader": [_leader(view, names) for view in views],
        "Term": [str(view.raft.term) if view.raft else _UNKNOWN for view in views],
        "Last log entry": [_last_log(view) for view in views],
        "Voters": [_voters(view, names) for view in views],
        "Members": [_grouped(_statuses(view, views)) for view in views],
        "Ring": [_grouped(_ring_states(view)) for view in views],
        "Known servers": [", ".join(view.known_servers or ()) or _UNKNOWN for view in views],
    }
    shown = {title: cells for title, cells in columns.items() if set(cells) != {_UNKNOWN}}
    yield tag("h2", "Who sees what")
    yield tag("p", "Each row has one node's own answers in the last reading.", class_="quiet")
    yield tag("div", table(list(shown), list(zip(*shown.values(), strict=True))), id="views")


def _leader(view: NodeView, names: dict[str, str]) -> str:
    if view.leader is None:
        return _UNKNOWN
    return names.get(view.leader, view.leader) if view.leader else "none"


def _last_log(view: NodeView) -> str:
    return f"{view.raft.last_log[1]:,} (term {view.raft.last_log[0]})" if view.raft else _UNKNOWN


def _voters(view: NodeView, names: dict[str, str]) -> str:
    if view.peers is None:
        return _UNKNOWN
    voters = [names.get(peer.address, peer.address) for peer in view.peers if peer.is_voter]
    return abbreviated(sorted(voters, key=natural_order)) if voters else "none"


def _statuses(view: NodeView, views: Sequence[NodeView]) -> list[tuple[str, str]]:
    """Return the status of each member in a list, and the answering members that it lacks."""
    if view.members is None:
        return []
    statuses: list[tuple[str, str]] = [(member.status, member.name) for member in view.members]
    hosts = {member.host for member in view.members}
    missing = [other for other in views if other.members and other.host not in hosts]
    return statuses + [("not listed", other.name) for other in missing if other is not view]


def _ring_states(view: NodeView) -> list[tuple[str, str]]:
    entries = view.ring_entries or ()
    return [("unhealthy" if entry.is_unhealthy else "healthy", entry.id) for entry in entries]


def _grouped(states: Sequence[tuple[str, str]]) -> str:
    """Format pairs of a state and a name, as in `alive: n1 and n2; failed: n3`."""
    groups: dict[str, set[str]] = defaultdict(set)
    for state, name in states:
        groups[state].add(name)
    parts = [
        f"{state}: {abbreviated(sorted(names, key=natural_order), 6)}"
        for state, names in sorted(groups.items())
    ]
    return "; ".join(parts) or _UNKNOWN
