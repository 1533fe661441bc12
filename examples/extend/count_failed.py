"""Exit with status 0 if every running node lists as many failed members as the argument says."""

import os
import sys

import httpx

counts = []
for url in os.environ["SWIMNOMAD_APIS"].split():
    members = httpx.get(f"{url}/v1/agent/members", trust_env=False).json()["Members"]
    counts.append(sum(member["Status"] == "failed" for member in members))
print("failed members by node:", *counts)
sys.exit(0 if counts and set(counts) == {int(sys.argv[1])} else 1)
