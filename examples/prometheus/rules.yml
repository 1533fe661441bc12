# Alerts about membership and Raft, for three Nomad servers. In production, add a `for` to each.
#
# Nomad drops a metric that was not updated for a minute, so a counter can restart from nothing,
# and a former leader exports its last Autopilot gauges for that long.
groups:
  - name: nomad
    rules:
      - alert: ServerDown
        expr: up{job="servers"} == 0
        annotations: {summary: "{{ $labels.instance }} does not respond."}

      - alert: MajorityDown
        expr: sum(up{job="servers"}) < 2
        annotations: {summary: Too few servers respond to form a quorum.}

      - alert: NoLeader
        expr: absent(nomad_raft_leader_lastContact{quantile="0.5"} >= 0)
        for: 15s
        annotations: {summary: No server has acted as the leader recently.}

      - alert: AutopilotUnhealthy
        expr: min(nomad_nomad_autopilot_healthy) == 0
        annotations: {summary: A Raft peer has failed or is behind.}

      - alert: NoFailureTolerance
        expr: max(nomad_nomad_autopilot_failure_tolerance) == 0
        annotations: {summary: The next failure of a server would cost the quorum.}

      - alert: PeerRemoved
        expr: nomad_raft_peers < 3
        annotations: {summary: "Raft has only {{ $value }} peers."}

      - alert: FollowerSilent
        expr: nomad_raft_leader_lastContact{quantile="0.99"} > 500
        annotations: {summary: "The leader has not heard from a follower for {{ $value }} ms."}

      - alert: MemberFailed
        expr: >-
          nomad_serf_member_failed
          unless nomad_serf_member_failed <= nomad_serf_member_failed offset 30s
        annotations: {summary: "{{ $labels.instance }} has marked a member failed."}

      - alert: ClientLost
        expr: >-
          max(nomad_nomad_heartbeat_active
          and on (instance) nomad_raft_leader_lastContact{quantile="0.5"} >= 0)
          < max(max_over_time(nomad_nomad_heartbeat_active[1h]))
        for: 15s
        annotations: {summary: A client has missed its heartbeat.}
