"""Decides which outside members the nodes of a served cluster accept."""

from collections.abc import Sequence

from swimnomad.base.names import Address, address_at
from swimnomad.base.prose import shortened
from swimnomad.nomad.config.tags import NOMAD_VERSION
from swimnomad.nomad.gossip.core import ServersOnly
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.tools.served.gossip.bridge import is_loopback

MEMBERS_MAX = 256
"""Outside members of a cluster in any status. Each node keeps its own record of each."""
NAME_SHOWN = 128
"""Characters of a member's name in a refusal."""


class Admission:
    """The `MemberFilter` that all nodes share.

    Attributes:
        regions: The regions of the simulated Nomad servers; empty for another product.
        admitted: The address of each outside member, by name.
        refusal: The latest reason for which a member or its pool was refused.
    """

    def __init__(self) -> None:
        self.regions: set[str] = set()
        self.admitted: dict[str, Address] = {}
        self.refusal = ""
        self._names: set[str] = set()
        self._addresses: set[Address] = set()

    def add_node(self, member_name: str, address: Address) -> None:
        """Register a simulated node before it boots."""
        self._names.add(member_name)
        self._addresses.add(address)

    def is_simulated(self, address: Address) -> bool:
        """Return whether a simulated node has, or had, this gossip address."""
        return address in self._addresses

    def refuse(self, members: Sequence[Member]) -> str:
        for member in members:
            address = address_at(member.ip, member.port)
            if member.name in self._names and address in self._addresses:
                continue
            if problem := self._find_problem(member, address):
                self.refusal = problem
                return problem
            if len(members) == 1:  # A join also lists dead members, which no node will store.
                self.admitted[member.name] = address
        return ""

    def _find_problem(self, member: Member, address: Address) -> str:
        who = f"member {shortened(member.name, NAME_SHOWN)!r} at {address}"
        if not is_loopback(address):
            return f"{who} is outside 127.0.0.0/8, and simulated nodes join only pools within it"
        if member.status is Status.LEFT:
            return ""
        if member.name in self._names:
            return f"{who} has the name of a simulated node; rename it"
        if len(self.admitted) >= MEMBERS_MAX and member.name not in self.admitted:
            return f"{who} exceeds the limit of {MEMBERS_MAX} outside members"
        if self.regions and ServersOnly().refuse((member,)):
            return f"{who} is not a Nomad server; simulate its product instead, such as serf"
        # Our own servers verify a new server over RPC first, which a simulated one refuses.
        if member.tags.get("region") in self.regions and member.tags.get("build") != NOMAD_VERSION:
            return (
                f"{who} is a real Nomad server, which would add the simulated servers as voters"
                " and lose its quorum; give it another region"
            )
        return ""
