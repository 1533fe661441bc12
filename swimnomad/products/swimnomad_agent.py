"""swimnomad's own agent, in which every setting can be changed."""

from collections.abc import Mapping

from msgspec.structs import replace

from swimnomad.nomad.config.blocks import GossipConfig
from swimnomad.products.agent_settings import AGENT_TYPES, AgentDefaults
from swimnomad.products.launch import Launch, NodeRequest, NodeSetup, QueueSource
from swimnomad.products.nomad import (
    NOMAD,
    NOMAD_BLOCKS,
    NOMAD_KEYS,
    NOMAD_LAUNCHER,
    NOMAD_LAYOUT,
    nomad_syntax,
)
from swimnomad.products.product import Product, Profile
from swimnomad.products.syntax import hcl_block
from swimnomad.protocol.gossip_settings import SERF_TYPES, SWIM_TYPES


def _syntax(_product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    gossip = {name: value for name, value in changed.items() if name not in AGENT_TYPES}
    others = {name: value for name, value in changed.items() if name in NOMAD_BLOCKS}
    return hcl_block("gossip", {"profile": profile, **gossip}) + nomad_syntax(others)


def _launch(node: NodeSetup) -> Launch:
    config = node.directory / "agent.json"
    arguments = ["agent", "--server", f"--node={node.name}", f"--bind={node.host}"]
    arguments += [f"--data-dir={node.data}", f"--profile={node.profile}", f"--config={config}"]
    arguments += [f"--retry-join={seed}" for seed in node.seeds]
    if node.seeds:
        arguments.append("--retry-interval=1s")
    if node.servers:
        arguments.append(f"--bootstrap-expect={node.servers}")
    if node.journal:
        arguments.append(f"--journal={node.journal}")
    return Launch(arguments, {config: node.gossip})


_LEAVE = NodeRequest(url="http://{address}:4646/v1/swimnomad/leave")
_BROADCASTS = QueueSource(
    url="http://{address}:4646/v1/swimnomad/gossip", paths={"broadcasts": "Queue"}
)
_LAUNCHER = replace(
    NOMAD_LAUNCHER,
    binaries=(),
    launch=_launch,
    queues=(*NOMAD_LAUNCHER.queues, _BROADCASTS),
    requests={**NOMAD_LAUNCHER.requests, "leave": _LEAVE},
    changes={},
    leave_setting="",
    syncs_per_write=1,
    version_path="",
    version_argument="",
)

SWIMNOMAD = Product(
    name="swimnomad",
    title="swimnomad",
    checks_raft_recipient=True,
    keeps_raft_stats=True,
    profiles=("lan", "wan", "local", "nomad", "paper"),
    settings={name: name for name in (*SWIM_TYPES, *SERF_TYPES)},
    agent_defaults=AgentDefaults(rejoin_after_leave=GossipConfig().rejoin_after_leave),
    agent_settings={name: name for name in AGENT_TYPES},
    layout=replace(
        NOMAD_LAYOUT,
        programs=("swimnomad",),
        markers=r"^gossip\.",
        blocks=("gossip",),
        profile=GossipConfig().profile,
        keys={**NOMAD_KEYS, "gossip.rejoin_after_leave": "rejoin_after_leave"},
        parts={**NOMAD_LAYOUT.parts, r"^gossip\.(?:scale|compat)$": "gossip"},
        assumed={**NOMAD_LAYOUT.assumed, "gossip.scale": "1", "gossip.compat": "safe"},
    ),
    not_simulated=("gossip.scale", "gossip.compat", *NOMAD.not_simulated),
    joining=replace(NOMAD.joining, label_at=("gossip.label",)),
    has_nomad_core=True,
    needs_more="",
    ignores_old_events="while-alone",
    serf=True,
    has_raft=True,
    shutdown=NOMAD.shutdown,
    compat="safe",
    syntax=_syntax,
    launcher=_LAUNCHER,
    api_name="nomad:OWN_API",
    hints=NOMAD.hints._replace(
        members="`swimnomad members`",
        keys="`server.encrypt` and the output of `swimnomad keyring list`",
        peers="the Raft configuration",
        forget="If the old entry stays, run `swimnomad force-leave NAME`. That needs a leader, and"
        " a server loses its vote until it rejoins",
        raft_ids="Instead of writing peers.json, you can restart all servers with `raft_protocol` 3"
        " and `migrate_raft_ids`. With swimnomad's Compose file, run"
        " `SWIMNOMAD_RAFT_PROTOCOL=3 docker compose up -d --wait`.",
    ),
)
