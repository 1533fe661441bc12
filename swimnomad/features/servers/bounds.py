"""The time limits of Raft in a scenario. Those of gossip are in `protocol/serf/bounds.py`.

Raft's peer set follows gossip. The leader reconciles a server as soon as gossip announces it, all
servers every 60 s, and, with Autopilot's cleanup, failed servers every 10 s. The peers of a region
therefore match gossip within the sum of:

    the convergence bound              the leader must learn of the change
    heartbeat timeout and election     there must be a leader
    Autopilot's interval               failed servers are forced out
    spread + push/pull interval(n)     that, too, is gossiped
    sweep interval                     a sweep finds what an announcement missed

Source: nomad leader.go, autopilot.go.
"""

from swimnomad.nomad.timings import AUTOPILOT_INTERVAL, SWEEP_INTERVAL
from swimnomad.protocol.raft.config import election_time_max, timings
from swimnomad.protocol.serf.bounds import ConvergenceBound


def election_bound(multiplier: float = 1.0) -> float:
    """Return the maximum time in seconds for a connected majority to elect a leader."""
    raft = timings(multiplier)
    return election_time_max(raft["heartbeat_timeout"], raft["election_timeout"])


def peers_bound(gossip: ConvergenceBound, multiplier: float = 1.0) -> float:
    """Return the maximum time in seconds for Raft's peer set to match gossip."""
    forced_out = AUTOPILOT_INTERVAL + gossip.spread + gossip.push_pull
    return gossip.total + election_bound(multiplier) + forced_out + SWEEP_INTERVAL
