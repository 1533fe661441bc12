"""Reads every list from the leader of three server processes while writes continue.

    python -m tests.live.busy_leader --jobs 1000 --allocations 200

The jobs are loaded by restoring a backup, and a backup is saved at the end. Prints the duration and
size of each response. Exits with status 1 if the Raft term changed, a server was suspected, or a
request failed.
"""

import argparse
import itertools
import re
import sys
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote

import trio

from swimnomad.nomad.interfaces.raft_api import SavedSnapshot
from swimnomad.nomad.state.archive import pack
from swimnomad.nomad.state.snapshot import write_image
from tests.live.http.job_support import job
from tests.live.server_processes import AgentProcess, Region, region_of
from tests.nomad.large_state import large_image
from tests.nomad.state.state_support import uuid

SETTINGS = 'fake_jobs = true\n  failover_heartbeat_ttl = "1h"'
"""Nodes restored from the backup send no heartbeats."""
REQUEST_SECONDS = 600.0
LONG_FILTER = quote(" or ".join(f"Type == t{number}" for number in range(200)))
LISTS = (
    "jobs",
    "evaluations",
    "deployments",
    "scaling/policies",
    "nodes",
    "node/pools",
    "node/pool/default/jobs",
    "node/pool/all/nodes",
    "namespaces",
    "acl/tokens",
    "acl/policies",
    "allocations",
    "allocations?per_page=10&pretty",
    "allocations?filter=JobID==%22job-1%22",
    f"evaluations?filter={LONG_FILTER}",
    f"node/{uuid(1)}/allocations",
    "job/job-1/allocations",
    "job/job-1/evaluations",
    "job/job-1/deployments",
    "job/job-1/versions?diffs=true",
)
_TROUBLE = re.compile(r"(?i).*(suspect|refut|lost leadership|stepping down).*")


@dataclass
class Outcome:
    responses: list[tuple[str, float, int]] = field(default_factory=list)
    """Request, seconds, and bytes before compression."""
    write_seconds: list[float] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)


async def request(
    region: Region,
    server: AgentProcess,
    outcome: Outcome,
    method: str,
    path: str,
    body: bytes = b"",
) -> None:
    start, size, label = trio.current_time(), 0, f"{server.name} {method} {path[:60]}"
    url = server.url(f"/v1/{path}")
    async with region.client.stream(method, url, content=body, timeout=REQUEST_SECONDS) as response:
        if response.status_code != 200:
            outcome.problems.append(f"{label}: {await response.aread()}")
        async for chunk in response.aiter_bytes():
            size += len(chunk)
    outcome.responses.append((label, trio.current_time() - start, size))


async def keep_writing(region: Region, leader: AgentProcess, outcome: Outcome) -> None:
    for number in itertools.count():
        start, body = trio.current_time(), job(1, ID="job-0", Meta={"run": str(number)})
        status, text = await region.put(leader, "/v1/jobs", body)
        outcome.write_seconds.append(trio.current_time() - start)
        if status != 200:
            outcome.problems.append(f"a write failed: {status} {text}")
        await trio.sleep(0.2)


async def terms(region: Region) -> list[str]:
    found = [await region.client.get(one.url("/v1/agent/self")) for one in region.servers]
    return [one.json()["stats"]["raft"]["term"] for one in found]


async def run(jobs: int, allocations: int, directory: Path, multiplier: int = 1) -> Outcome:
    image = await large_image(jobs, allocations, nodes=1000, tokens=1000, policies=1000)
    backup = pack(SavedSnapshot(image.last_index, 1, (), write_image(image)), 0)
    deployment, outcome = image.later.work.deployments[1], Outcome()
    lists = [
        *LISTS,
        f"deployment/allocations/{deployment.id}",
        f"evaluation/{image.later.work.allocations[-1].eval_id}/allocations",
    ]
    del image
    async with region_of(
        3, directory, profile="lan", multiplier=multiplier, settings=SETTINGS
    ) as region:
        leader = await region.leader(seconds=60.0)
        follower = next(one for one in region.servers if one is not leader)
        terms_before, logs_before = await terms(region), [len(one.log) for one in region.servers]
        await request(region, leader, outcome, "PUT", "operator/snapshot", backup)
        async with trio.open_nursery() as writing:
            writing.start_soon(keep_writing, region, leader, outcome)
            async with trio.open_nursery() as reading:
                for path in lists:
                    reading.start_soon(request, region, leader, outcome, "GET", path)
            await request(region, follower, outcome, "GET", "allocations")
            await request(region, leader, outcome, "PUT", "search", b'{"Context": "all"}')
            await request(region, leader, outcome, "PUT", "system/gc")
            await request(region, leader, outcome, "GET", "operator/snapshot")
            writing.cancel_scope.cancel()
        if (terms_after := await terms(region)) != terms_before:
            outcome.problems.append(f"the terms changed from {terms_before} to {terms_after}")
        for server, start in zip(region.servers, logs_before, strict=True):
            outcome.problems += [found[0] for found in _TROUBLE.finditer(server.log[start:])]
    return outcome


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.live.busy_leader")
    parser.add_argument("--jobs", type=int, default=1000)
    parser.add_argument("--allocations", type=int, default=200, help="allocations per job")
    parser.add_argument("--directory", type=Path, help="keep data and logs here")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as place:
        outcome = trio.run(run, given.jobs, given.allocations, given.directory or Path(place))
    for label, seconds, size in outcome.responses:
        print(f"{seconds:7.2f} s {size / 1e6:8.2f} MB  {label}")
    writes = sorted(outcome.write_seconds)
    print(f"{len(writes)} writes: median {writes[len(writes) // 2]:.3f} s, max {writes[-1]:.3f} s")
    print("\n".join(outcome.problems) or "the term did not change, and no server was suspected")
    return 1 if outcome.problems else 0


if __name__ == "__main__":
    sys.exit(main())
