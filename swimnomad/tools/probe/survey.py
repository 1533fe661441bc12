"""What `probe` observed. Times are seconds since the Unix epoch; names are printable."""

from collections.abc import Iterable, Mapping
from itertools import takewhile
from typing import Final, Literal

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.products.product import Product
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.protocol.wire.tags import decode_tags

Outcome = Literal["ack", "nack", "silent"]
ReplyKind = Literal[
    "ok", "unresolved", "forbidden", "refused", "timeout", "unreachable", "silent", "closed",
    "wrong-key", "needs-key", "unencrypted", "unlabelled", "HTTP", "gRPC", "TLS", "RPC", "unknown",
    "slow", "unsupported",
]  # fmt: skip
NO_ANSWER: Final = ("refused", "timeout", "unreachable", "silent")
KEY_ERRORS: Final = ("wrong-key", "needs-key", "unencrypted")
OTHER_PROTOCOLS: Final = ("HTTP", "gRPC", "TLS", "RPC")
PACKET_BYTES: Final = 1400
"""The size to which memberlist fills gossip packets (`UDPBufferSize`)."""
Pair = tuple[str, str]
"""The names of the member that pings and of its target."""


class Pace(Value, frozen=True):
    """How often a path is tested."""

    first: int
    """Pings on a path that works."""
    tries: int
    """Pings in all, in each direction, if one of the first fails."""
    nacks: int
    """Nacks without an ack that make a link broken."""
    rate: float
    """Maximum requests per second to one member."""
    wait: float
    """Seconds to wait for the ack of a direct ping."""


PACES: Final = {
    # Even at 10% loss, 8 nacks in a row happen on fewer than 2 in a million links.
    "udp": Pace(first=3, tries=11, nacks=8, rate=20, wait=1.0),
    # TCP retransmits, and every failed ping occupies one of the member's few writers.
    "tcp": Pace(first=1, tries=3, nacks=3, rate=5, wait=3.0),
}
"""The pace for each `Product.packets`."""


class Attempt(msgspec.Struct, gc=False):
    """One ping. A nack proves that the loss was between members; silence may be our own."""

    time: float
    outcome: Outcome = "silent"
    rtt: float = 0.0
    """Seconds until the reply."""


def count(attempts: Iterable[Attempt], outcome: Outcome) -> int:
    """Return the number of attempts with this outcome."""
    return sum(attempt.outcome == outcome for attempt in attempts)


def rtts(attempts: Iterable[Attempt]) -> list[float]:
    """Return the round-trip times of the attempts that got an ack."""
    return [attempt.rtt for attempt in attempts if attempt.outcome == "ack"]


def link_of(pair: Pair) -> Pair:
    """Return the key that both directions between two members share."""
    return min(pair), max(pair)


class ListEntry(Value, frozen=True, gc=False):
    """An entry of a member list."""

    wire_name: str
    address: Address
    """The host is empty if the entry has no valid IP address."""
    state: int
    incarnation: int
    meta: bytes = b""

    @property
    def tags(self) -> dict[str, str]:
        """The member's Serf tags, as printable text."""
        tags = decode_tags(self.meta) if self.meta.startswith(b"\xff") else {}
        return {key: printable(value) for key, value in tags.items()}

    @property
    def is_live(self) -> bool:
        """Whether the member is alive or suspect."""
        return self.state in (NodeState.ALIVE, NodeState.SUSPECT)


View = Mapping[str, ListEntry]


def live_members(view: View) -> set[tuple[str, Address]]:
    """Return the name and address of each live member in a list."""
    return {(name, entry.address) for name, entry in view.items() if entry.is_live}


class Reply(Value, frozen=True):
    """The result of a request over TCP."""

    kind: ReplyKind
    detail: str = ""
    view: View = msgspec.field(default_factory=dict)
    role: str = ""
    datacenter: str = ""
    """The Serf tags `role` and `dc` of the first member in the list."""
    forgotten: tuple[str, ...] = ()
    """The members that Serf lists as failed, and that memberlist has already dropped."""


class SurveyedNode(msgspec.Struct, eq=False):
    """A given address, a member, or both."""

    address: Address
    name: str = ""
    """The member name; empty for a given address that no member advertises."""
    given: str = ""
    """The host name or address as given."""
    entry: ListEntry | None = None
    """The newest entry for it in the lists of the given addresses."""
    listed_by: set[Address] = set()
    """The given addresses that list it."""
    excluded: str = ""
    """Why it is not contacted."""
    is_forbidden: bool = False
    """Whether it is excluded because no member should have such an address."""
    reply: Reply | None = None
    earlier: View = {}
    """Its list at the previous request."""
    pings: list[Attempt] = []
    largest: int | None = None
    """The largest UDP payload that it acknowledged, in bytes; None if that was not tested."""
    found_at: Address | None = None
    """A given address, other than the advertised one, at which it answers to its name."""

    @property
    def label(self) -> str:
        """The name, or else the address."""
        return self.name or str(self.address)

    @property
    def mtu(self) -> int:
        """The size of the IP packet that carries `largest`; 0 if no limit was found."""
        headers = 48 if self.is_ipv6 else 28
        return self.largest + headers if self.largest and self.largest < PACKET_BYTES else 0

    @property
    def is_ipv6(self) -> bool:
        """Whether it has an IPv6 address."""
        return ":" in self.address.host

    @property
    def is_loopback(self) -> bool:
        """Whether it has a loopback address."""
        return self.address.host == "::1" or self.address.host.startswith("127.")

    @property
    def is_alias(self) -> bool:
        """Whether it leads to a member that advertises another address, as a load balancer does."""
        return bool(self.view) and not self.name

    @property
    def title(self) -> str:
        """The name or given host name, with the address."""
        name = self.name or self.given
        return str(self.address) if name == self.address.host else f"{name} ({self.address})"

    @property
    def tcp(self) -> ReplyKind | None:
        """The result of the latest request over TCP."""
        return self.reply.kind if self.reply else None

    @property
    def view(self) -> View:
        """Its member list; empty if that could not be read."""
        return self.reply.view if self.reply else {}

    @property
    def is_replaced(self) -> bool:
        """Whether another node has taken its address: a member always lists itself."""
        return bool(self.name and self.view) and self.name not in self.view


class ClusterSurvey(msgspec.Struct):
    """All observations of one run."""

    product: Product
    start: float = 0.0
    end: float = 0.0
    rounds: int = 0
    is_watched: bool = False
    """Whether members were pinged continuously, so that stalls would have been seen."""
    is_interrupted: bool = False
    requests: int = 0
    seeds: list[SurveyedNode] = []
    members: dict[str, SurveyedNode] = {}
    links: dict[Pair, list[Attempt]] = {}
    guessed_ports: set[int] = set()
    """The ports that were used for addresses without one."""
    reply_address: Address | None = None
    """Where members connect to deliver replies, if packets travel over TCP."""

    @property
    def is_tcp(self) -> bool:
        """Whether pings and their replies travel over TCP."""
        return self.product.packets == "tcp"

    @property
    def pace(self) -> Pace:
        """The pace for the product's transport."""
        return PACES[self.product.packets]

    @property
    def nodes(self) -> list[SurveyedNode]:
        """The given addresses and the members, each once."""
        return list(dict.fromkeys([*self.seeds, *self.members.values()]))

    @property
    def is_out_of_reach(self) -> bool:
        """Whether there are several members, and none answers us at its advertised address."""
        tried = [node for node in self.members.values() if not node.excluded]
        silent = [node for node in tried if node.tcp in NO_ANSWER and not self.answers(node)]
        return len(tried) > 1 and silent == tried

    def answers(self, node: SurveyedNode) -> bool:
        """Return whether a node acknowledged one of our latest pings."""
        return count(node.pings[-self.pace.tries :], "ack") > 0

    def link_states(self) -> dict[Pair, bool]:
        """Return whether each link works, by sorted pair. Undecided links are omitted.

        Both directions count together, because a round trip needs both. An ack must be
        recent, but nacks add up since the last ack, however many replies were lost in between.
        """
        recent: dict[Pair, list[Outcome]] = {}
        for pair, attempts in self.links.items():
            outcomes = recent.setdefault(link_of(pair), [])
            history = [attempt.outcome for attempt in attempts]
            since_ack = list(takewhile(lambda outcome: outcome != "ack", reversed(history)))
            outcomes += history[-max(self.pace.tries, len(since_ack)) :]
        return {
            pair: "ack" in outcomes
            for pair, outcomes in recent.items()
            if "ack" in outcomes or outcomes.count("nack") >= self.pace.nacks
        }


def members_on(states: Mapping[Pair, bool], *, working: bool) -> set[str]:
    """Return the members with at least one working link, or a broken one if not `working`."""
    return {name for pair, works in states.items() if works == working for name in pair}


def components(names: Iterable[str], pairs: Iterable[Pair]) -> list[list[str]]:
    """Return the groups of `names` that the pairs connect, largest first."""
    groups = {name: [name] for name in names}
    for source, target in pairs:
        if source in groups and target in groups and groups[source] is not groups[target]:
            small, large = sorted((groups[source], groups[target]), key=len)
            large += small
            groups.update(dict.fromkeys(small, large))
    return sorted({id(group): group for group in groups.values()}.values(), key=len, reverse=True)
