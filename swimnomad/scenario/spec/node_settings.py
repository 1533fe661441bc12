"""The configuration of one node."""

from collections.abc import Mapping
from typing import Any

from swimnomad.base.values import Value
from swimnomad.products.agent_settings import AGENT_TYPES
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.protocol.swim.config import PolicyChoice


class NodeSettings(Value, frozen=True, kw_only=True):
    """Everything that a node is configured with at one of its starts."""

    values: Mapping[str, Any]
    """Every setting of `AGENT_TYPES`, and the gossip settings that replace the profile's."""
    key: bytes = b""
    """The gossip key, if any. If it is unchanged at a restart, a stored keyring is used."""
    label: str = ""
    program: Program = OWN_AGENT
    is_server: bool = False
    """Whether the node runs Raft."""
    joins: bool = True
    """Whether it is given the addresses of other nodes to join."""
    group: str = ""
    """The entry of `cluster.groups` that has its further tags and its CPU limit, if any."""
    policy: PolicyChoice | None = None
    zone: str = ""
    """The zone that it announces in a tag, which it does only if the cluster has a policy."""

    @property
    def gossip(self) -> dict[str, object]:
        """The gossip settings that replace the profile's."""
        return {name: value for name, value in self.values.items() if name not in AGENT_TYPES}
