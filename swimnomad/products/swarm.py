"""Docker Swarm's overlay networks, which have no gossip settings.

Source: moby/moby, libnetwork/networkdb/cluster.go, clusterInit.
"""

from swimnomad.products.log_format import LogFormat
from swimnomad.products.product import Product, ProductHints

_LOGS = LogFormat(
    marks=r'dockerd|\btime="[^"]+" level=\w+ msg="(?:memberlist: |Node |New memberlist)',
    stopping="Processing signal '(?:terminated|interrupt)'",
    name=r"(?:will use memberlist nodeID:|Gossip cluster hostname )(?P<name>\S+)",
    writer=r"\((?P<name>[0-9a-f]{12})\)(?:: Node join event| - netID:| - healthscore:)",
    random_names=True,
)

SWARM = Product(
    name="swarm",
    title="Docker Swarm",
    aliases=("docker-swarm", "docker"),
    defaults={"reconnect_interval": 1.0},
    agent_settings={"advertise_addr": "advertise-addr"},
    has_raft=True,
    app_gossip="the tables of overlay networks",
    logs=_LOGS,
    hints=ProductHints(
        port="port 7946",
        members="`docker node ls`",
        advertise="`--advertise-addr` of `docker swarm join`",
        keys="the swarm that each node belongs to (`docker info`), whose managers send the keys",
        isolate="On workers of an old swarm, run `docker swarm leave`, which stops their tasks",
        forget="If the old entry stays down, remove it with `docker node rm`",
    ),
)
