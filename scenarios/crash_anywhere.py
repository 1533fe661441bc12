"""Crash the leader, check the failover and restart it, on the cluster that the command line names.

python crash_anywhere.py                 # simulated nodes
python crash_anywhere.py --on live       # local processes
python crash_anywhere.py --attach .      # the running Compose project in this directory

The script writes a report to crash.html in the current directory.
"""

import argparse

from swimnomad import Cluster, checks

parser = argparse.ArgumentParser(description="Crash the leader, check the failover and restart it.")
where = parser.add_mutually_exclusive_group()
where.add_argument("--on", choices=["sim", "live", "hosts", "compose"], help="Backend.")
where.add_argument("--attach", metavar="TARGET", help="Running cluster.")
given = parser.parse_args()

# A new cluster has five servers by default. An attached cluster keeps its own size.
with Cluster(raft=True, start="ready", on=given.on, attach=given.attach) as cluster:
    (old_leader,) = cluster.kill("leader").nodes
    print("killed the leader,", old_leader)
    print(cluster.expect(checks.leader(), within="60s").measured)
    # The new leader may force the old one out as soon as it has marked it failed.
    print(cluster.expect(checks.status(old_leader, ["failed", "left"]), within="90s").measured)

    follower = cluster.node("follower").name
    for member in cluster.members(follower):
        print(f"  {member.name:10} {member.address:20} {member.status}")
    print(follower, "follows", cluster.http(follower).get("/v1/status/leader").json())

    cluster.restart(old_leader)
    print(cluster.expect(checks.converged(), within="90s").measured)

print(*cluster.result().summary, sep="\n")
cluster.report("crash.html")
print("wrote the report to crash.html")
