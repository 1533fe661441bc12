"""A module and a scenario that use all kinds of a user's code, for each backend with agents."""

REAL = """
    class ByZone(Policy):
        seconds: Seconds = 1.0

        def suspicion_timeout(self, node, suspect, confirmations):
            return self.seconds if (node.zone, suspect.zone) == ("a", "b") else 60.0

    @figure(unit="s")
    def longest(run):
        return max(period.end - period.start for period in run.suspicions)

    @step
    def crash(cluster, node: NodeName):
        cluster.kill(node)

    @check
    def noticed(members, node: NodeName):
        return members.peers_by_status(node).keys() == {"failed"}
"""
ON_AGENTS = """
    cluster:
      zones: {a: 2, b: 1}
      groups: {new: {nodes: a-1, policy: {name: by-zone, seconds: 6s}}}
      policy: by-zone
    steps:
      - {after: converged, crash: b-1}
      - run: swimnomad members --address "$SWIMNOMAD_API_A_2" && swimnomad members
    expect: [{noticed: b-1, within: 20s}]
"""
