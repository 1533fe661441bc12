"""Small modelled clusters for tests."""

import numpy as np

from swimnomad.protocol.gossip_settings import serf_settings
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.loops.layout import STATE_BITS
from swimnomad.sim.model.loops.views import rank_of
from swimnomad.sim.model.network import LOCAL_LINK, ModelFault


def cluster_of(count=50, seed=1, *, paths=LOCAL_LINK, capacity=0, tcp=None, sizes=None, **settings):
    config = serf_settings({"reconnect_interval": 0.0, **settings}, SerfConfig(SwimConfig("any")))
    return ModelCluster(count, config, seed, paths=paths, capacity=capacity, tcp=tcp, sizes=sizes)


def block(cluster, count, **more):
    side = np.arange(cluster.capacity) < count
    cluster.network.add(ModelFault(side, ~side, is_blocked=True, **more))


def count_listed(cluster, status):
    """Return the number of entries with a status in the lists of the live members."""
    lists = (cluster.lists.of(subject) for subject in range(cluster.state.count))
    return sum(int((statuses[cluster.is_live] == status).sum()) for statuses in lists)


def incarnations(cluster, subject):
    """Return the incarnation that each member has for a subject."""
    pool = cluster.tables.pool
    return [rank_of(pool, one, subject) >> STATE_BITS for one in range(cluster.state.count)]


def logged(cluster, kind):
    """Return a list that receives the log's rows of one kind."""
    rows = []
    cluster.listeners.append(lambda batch: rows.extend(batch[batch["kind"] == kind]))
    return rows
