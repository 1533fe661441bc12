"""The command that reads a cluster's current state, for questions that its logs leave open."""

from collections.abc import Collection
from operator import attrgetter

from swimnomad.products.catalog import BY_NAME
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.facts.record import MemberStatus
from swimnomad.tools.diagnose.model import DEPARTURES, Logs
from swimnomad.tools.diagnose.reasoning.directory import AddressKind, address_kind

_UNUSABLE = (None, AddressKind.UNSPECIFIED, AddressKind.LINK_LOCAL)


def next_step(logs: Logs, blamed: Collection[str] = ()) -> str:
    """Return a sentence with the command, or "" if `diagnose` cannot read the product's API."""
    port = BY_NAME[logs.product].hints.http_port
    if not port:
        return ""
    url = f"http://{_best_host(logs, blamed)}:{port}"
    return f"Run `swimnomad diagnose {url}` to read the cluster's current state."


def _best_host(logs: Logs, blamed: Collection[str]) -> str:
    """Return the address of the node that is most likely to answer, or a placeholder."""
    newest_first = sorted(logs.logs, key=attrgetter("last"), reverse=True)
    candidates = [(log.name, log.address) for log in newest_first]
    candidates += [(node.name, host_of(node.advertise)) for node in logs.nodes]
    # If only its peers' lines name a blamed node, nothing shows that it can be reached.
    others = (name for name, hosts in logs.members.items() if hosts and name not in blamed)
    candidates += [(name, logs.members[name][-1]) for name in others]
    absent = _absent(logs)
    for name, host in sorted(candidates, key=lambda candidate: candidate[0] in blamed):
        # The logs are untrusted, and the zone of an IPv6 address may be any text.
        if name not in absent and "%" not in host and address_kind(host) not in _UNUSABLE:
            return f"[{host}]" if ":" in host else host
    return "ADDRESS"


def _absent(logs: Logs) -> set[str]:
    """Return the nodes that were last seen to fail, leave or stop, or to need a reconnect."""
    absent = {node.name for node in logs.nodes if node.status not in (None, MemberStatus.ALIVE)}
    for event in (event for event in logs.events if event.pool == "lan"):
        if event.kind in (*DEPARTURES, MessageKind.RECONNECT):
            absent.add(event.subject)
        elif event.kind is MessageKind.STOPPING:
            absent.add(event.writer)
        elif event.kind is MessageKind.JOINED:
            absent.discard(event.subject)
    return absent
