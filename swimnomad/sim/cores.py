"""Helpers that find a layer inside a core. Stub cores in tests have no gossip layer."""

from typing import Any

from swimnomad.errors import UsageError
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Core
from swimnomad.protocol.swim.node import SwimNode


def find_gossip_node(core: Core | None) -> SwimNode | None:
    """Return the `SwimNode` inside a core, or None if it has none."""
    layer: Any = core
    for _ in range(3):
        if isinstance(layer, SwimNode):
            return layer
        layer = getattr(layer, "swim", None) or getattr(layer, "serf", None)
    return None


def gossip_node(core: Core | None) -> SwimNode:
    """Return the `SwimNode` inside a core.

    Raises:
        UsageError: If `core` is None or has no gossip layer.
    """
    node = find_gossip_node(core)
    if node is None:
        raise UsageError(f"{type(core).__name__} has no gossip layer")
    return node


def serf_node(core: Core | None) -> SerfNode:
    """Return the `SerfNode` inside a core.

    Raises:
        UsageError: If `core` is None or has no Serf layer.
    """
    node = getattr(core, "serf", core)
    if not isinstance(node, SerfNode):
        raise UsageError(f"{type(core).__name__} has no Serf layer")
    return node


def nomad_core_of(core: Core) -> NomadCore:
    """Return a core as the `NomadCore` that it must be.

    Raises:
        UsageError: If the core is not a Nomad server.
    """
    if not isinstance(core, NomadCore):
        raise UsageError(f"only Nomad servers run Raft, got {type(core).__name__}")
    return core
