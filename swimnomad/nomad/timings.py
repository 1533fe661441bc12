"""The timings of a Nomad server from which scenarios compute their limits."""

from swimnomad.base.values import Value

HOLD_TIME = 5.0
"""Seconds that a request waits for a leader (Nomad's RPCHoldTimeout)."""
PAUSE_MAX = HOLD_TIME / 16
"""Maximum random delay in seconds between checks for a leader, to spread out waiting requests."""
TICK_INTERVAL = 1.0
"""Seconds between checks of the heartbeat deadlines."""
GRACEFUL_TIMEOUT = 5.0
"""Default time limit in seconds of a graceful leave, and of its wait to be removed from Raft."""
SWEEP_INTERVAL = 60.0
AUTOPILOT_INTERVAL = 10.0


class HeartbeatSettings(Value, frozen=True, kw_only=True):
    """Nomad's heartbeat settings. Durations are in seconds.

    The TTL is at least `ttl_min` and grows with the cluster, to keep the total heartbeat rate below
    `per_second_max`. A new leader uses `failover_ttl`.
    """

    ttl_min: float = 10.0
    grace: float = 10.0
    per_second_max: float = 50.0
    failover_ttl: float = 300.0

    def shortest_ttl(self, nodes: int) -> float:
        """Return the lower limit of a TTL among this many nodes. Jitter can double it."""
        return max(self.ttl_min, nodes / self.per_second_max)

    def silence_max(self, nodes: int) -> float:
        """Return the seconds until a silent node is down, if the leader does not change."""
        return 2 * self.shortest_ttl(nodes) + self.grace + TICK_INTERVAL

    def settling_time(self, nodes: int) -> float:
        """Return the seconds in which a new leader learns which of this many nodes are down."""
        usual = self.silence_max(nodes)
        return max(usual, self.failover_ttl) + usual


def removes_dead_servers(profile: str) -> bool:
    """Return whether a cluster for tests has Autopilot's cleanup, unless its user decides.

    A cluster with Nomad's timings behaves as Nomad does. Any other keeps a killed server listed as
    failed, because the cleanup would hide that status within seconds.
    """
    return profile == "nomad"
