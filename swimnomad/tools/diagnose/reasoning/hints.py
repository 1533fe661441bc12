"""The ports, settings and commands that the advice names for each product."""

from __future__ import annotations

from typing import NamedTuple

from swimnomad.tools.diagnose.reasoning.case import PoolCase


class ProductHints(NamedTuple):
    """Phrases for the placeholders of a rule's advice. The defaults suit any product."""

    port: str = "the gossip port (7946 by default)"
    members: str = "the member list"
    advertise: str = "the advertise address (`AdvertiseAddr`)"
    name: str = "the node name (`Name`)"
    keys: str = "the gossip keys (`SecretKey` or `Keyring`)"
    isolate: str = "Give each cluster its own `Label` or gossip key"
    forget: str = "Set `DeadNodeReclaimTime`, so that a failed member's name can be reused"


_CONSUL = ProductHints(
    "port 8301",
    "`consul members`",
    "`advertise_addr`",
    "`node_name`",
    "`encrypt` and the output of `consul keyring -list`; a keyring in the data directory wins",
    "Give each cluster its own `encrypt` key, and check `retry_join` and `datacenter`",
    "Run `consul force-leave -prune NAME` to drop the old entry",
)
_DSKIT = ProductHints(
    "TCP port 7946",
    "the `/memberlist` page",
    "`memberlist.advertise_addr`",
    "`memberlist.node_name`",
    "the TLS settings under `memberlist`",
    "Give each cluster its own `memberlist.cluster_label`",
    "Keep `memberlist.randomize_node_name` on, or set `memberlist.dead_node_reclaim_time`",
)
_NOMAD = ProductHints(
    "port 4648",
    "`nomad server members`",
    "`advertise.serf`",
    "`name`",
    "`server.encrypt` and the output of `nomad operator gossip keyring list`",
    "Give each cluster its own `server.encrypt` key, and check `server_join`",
    "Run `nomad server force-leave NAME` to drop the old entry",
)
_BY_PRODUCT = {
    "consul": _CONSUL,
    "consul-wan": _CONSUL._replace(
        port="port 8302", members="`consul members -wan`", advertise="`advertise_addr_wan`"
    ),
    "nomad": _NOMAD,
    "swimnomad": _NOMAD._replace(
        members="`swimnomad members`",
        keys="`server.encrypt` and the output of `swimnomad keyring list`",
        forget="Run `swimnomad force-leave NAME` to drop the old entry",
    ),
    "serf": ProductHints(
        "port 7946",
        "`serf members`",
        "`-advertise`",
        "`-node`",
        "`-encrypt` and the output of `serf keys -list`",
        "Give each cluster its own `-encrypt` key",
        "Run `serf force-leave -prune NAME` to drop the old entry",
    ),
    "dskit": _DSKIT,
    "tempo": _DSKIT,
    "alertmanager": ProductHints(
        "port 9094",
        "`amtool cluster show`",
        "`--cluster.advertise-address`",
        isolate="Give each cluster its own `--cluster.label`",
    ),
    "weaviate": ProductHints(
        "the port in `CLUSTER_GOSSIP_BIND_PORT`",
        "`/v1/nodes`",
        "`CLUSTER_ADVERTISE_ADDR`",
        "`CLUSTER_HOSTNAME`",
        isolate="Check `CLUSTER_JOIN`, and block gossip between clusters with a network policy",
        forget="Restart the peers that still list the old address",
    ),
    "swarm": ProductHints(
        "port 7946",
        "`docker node ls`",
        "`--advertise-addr` of `docker swarm join`",
        keys="the swarm that each node belongs to (`docker info`), whose managers send the keys",
        isolate="Run `docker swarm leave` on hosts that still belong to an old swarm",
        forget="Remove the old entry with `docker node rm`",
    ),
    "metallb": ProductHints(
        "port 7946",
        advertise="`METALLB_ML_BIND_ADDR`",
        keys="the `memberlist` secret, which a speaker reads only when it starts",
    ),
}


def hints_for(case: PoolCase) -> ProductHints:
    """Return the hints for the product and pool of a case."""
    return _BY_PRODUCT.get(case.product.name, ProductHints())
