"""What a node says about its cluster."""

from typing import Literal, NamedTuple

from swimnomad.base.values import Value

Seen = Literal["alive", "failed", "left", "none"]
"""A member's status in an observer's list; `none` if it is not listed."""
Listed = Seen | Literal["gone"]
"""A status as a program reports it. `gone` means either failed or left."""


class MemberEntry(NamedTuple):
    """An entry of a member list. `name` may itself be an address, with or without a port."""

    name: str
    status: Listed
    address: str = ""
    datacenter: str = ""
    is_leaving: bool = False
    """Whether Serf has the member's intent to leave. Its `status` is then alive."""


class RaftInfo(Value, frozen=True):
    """One server's view of Raft in its region.

    `leader` and `peers` are node names, or addresses if no node currently has that address.
    """

    leader: str | None
    term: int
    peers: tuple[str, ...]
    non_voters: tuple[str, ...] = ()

    @property
    def voters(self) -> list[str]:
        """The peers that count towards a quorum."""
        return [name for name in self.peers if name not in self.non_voters]


class OutsideMember(Value, frozen=True):
    """A real program that has joined a simulated cluster.

    Attributes:
        seen: The number of running simulated nodes that list it with each status.
        failure_events: How often a simulated node has marked it failed.
    """

    name: str
    address: str
    seen: dict[str, int]
    failure_events: int


class OutsideReport(Value, frozen=True):
    """The outside members of a simulated cluster, and whether the simulator kept up with them.

    Attributes:
        refusal: The latest reason for which a member or its pool was refused, if any.
        probe_timeout_s: The probe timeout of the simulated nodes, which is assumed for all members.
        longest_delay_s: The longest that a ping could have waited for the simulator.
        lags: How often such a delay exceeded the probe timeout.
    """

    members: tuple[OutsideMember, ...]
    refusal: str | None
    probe_timeout_s: float
    longest_delay_s: float
    lags: int
