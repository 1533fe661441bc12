"""Crash a server and restart it, on the cluster that the command line names.

python crash_anywhere.py                 # simulated nodes
python crash_anywhere.py --on live       # local processes
python crash_anywhere.py --attach .      # the running Compose project in this directory
"""

import argparse

from swimnomad import Cluster, checks

parser = argparse.ArgumentParser(description="Crash a server and restart it.")
where = parser.add_mutually_exclusive_group()
where.add_argument("--on", choices=["sim", "live", "hosts", "compose"], help="Backend.")
where.add_argument("--attach", metavar="TARGET", help="Running cluster.")
given = parser.parse_args()

with Cluster(3, raft=True, start="ready", on=given.on, attach=given.attach) as cluster:
    cluster.kill("s3")
    print(cluster.expect(checks.leader(), within="60s").measured)
    # The leader may force the server out as soon as it has marked it failed.
    print(cluster.expect(checks.status("s3", ["failed", "left"]), within="90s").measured)
    for member in cluster.members("s1"):
        print(f"  {member.name:10} {member.address:20} {member.status}")
    print("s1 follows", cluster.http("s1").get("/v1/status/leader").json())

    cluster.restart("s3")
    print(cluster.expect(checks.converged(), within="90s").measured)

cluster.report("crash.html")
print(*cluster.result().summary, sep="\n")
