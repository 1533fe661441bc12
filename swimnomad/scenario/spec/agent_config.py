"""The configuration file of a scenario's agents."""

from collections.abc import Mapping

from msgspec.structs import asdict, replace

from swimnomad.products.agent_settings import (
    AUTOPILOT_SETTINGS,
    HEARTBEAT_TYPES,
    OWN_SERVER_TYPES,
    AgentDefaults,
)
from swimnomad.products.syntax import plain
from swimnomad.protocol.gossip_keys import encode_key
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.spec.settings import agent_keys


def agent_settings(
    cluster: ScenarioCluster, node: NodeSettings | None = None, *, takes_faults: bool = False
) -> Mapping[str, object]:
    """Return the JSON configuration of one agent, or of all, in addition to the flags.

    That of all lacks their `policy_keys`.
    """
    node = node or replace(cluster.node_settings(""), label="", policy=None)
    values = node.values
    gossip = {"scale": cluster.scale, "compat": cluster.compat, **agent_keys(node.gossip)}
    gossip |= policy_keys(node)
    if takes_faults:
        gossip["allow_faults"] = True
    settings: dict[str, object] = {
        "gossip": {**gossip, "label": node.label} if node.label else gossip
    }
    server: dict[str, object] = {"encrypt": encode_key(node.key)} if node.key else {}
    if node.key:
        # The step `key-rotate` calls agents in other network namespaces, without a token.
        settings["http"] = {"allow_remote_keyring": True}
    if cluster.raft:
        defaults = asdict(AgentDefaults())

        def changed(*names: str) -> dict[str, object]:
            return plain({name: values[name] for name in names if values[name] != defaults[name]})

        server |= changed("raft_protocol", "raft_multiplier", *HEARTBEAT_TYPES, *OWN_SERVER_TYPES)
        cleanup = {"cleanup_dead_servers": values["cleanup_dead_servers"]}
        settings["autopilot"] = cleanup | changed(*AUTOPILOT_SETTINGS)
        # Scenario clients write ACL tokens, and start without a token of their own.
        settings["acl"] = {"enabled": True, "enforced": False}
    if not values["rejoin_after_leave"]:
        server["rejoin_after_leave"] = False
    if server:
        settings["server"] = server
    if values["advertise_addr"]:
        settings["advertise"] = {"serf": values["advertise_addr"]}
    return settings


def policy_keys(node: NodeSettings) -> dict[str, object]:
    """Return the keys of the `gossip` block with a node's policy and its zone."""
    keys: dict[str, object] = {"zone": node.zone} if node.zone else {}
    if node.policy is not None:
        code = node.policy.code
        keys["policy"] = f"{code.module.name}:{code.name}"
        keys["policy_source"] = code.module.source
        keys["policy_parameters"] = dict(node.policy.parameters)
    return keys
