"""Builds replicated states of any size up to the limits, much faster than requests would."""

import random

from msgspec.structs import replace

from swimnomad.nomad.api.job_records import Allocation, Deployment, Evaluation, NomadJob
from swimnomad.nomad.interfaces.identifiers import uuid_of
from swimnomad.nomad.state.snapshot import Image, LaterTables
from swimnomad.nomad.state.tables import Table
from swimnomad.nomad.state.work import WorkRecords
from tests.live.http.job_support import JobSite, job
from tests.nomad.state.state_support import node, policy, token

NODES_IN_USE = 10
"""Number of nodes that the allocations are spread over."""


async def large_image(jobs=0, allocations=200, *, nodes=NODES_IN_USE, tokens=0, policies=0):
    """Return a state with copies of a successfully deployed job, named `job-0` and so on."""
    site, rng = JobSite(NODES_IN_USE), random.Random(1)
    spec = job(allocations)
    spec["Job"]["TaskGroups"][0]["Scaling"] = {"Max": 200}
    await site.write("jobs", spec)
    await site.settle(10.0)
    template, records = site.state.work.of_job("web").values(), []
    for number in range(jobs):
        name, ids = f"job-{number}", {one.id: uuid_of(rng) for one in template}
        for one in template:
            if isinstance(one, NomadJob):
                records.append(replace(one, id=name, name=name))
                continue
            fields = {"id": ids[one.id], "job_id": name}
            if isinstance(one, Allocation):
                fields |= {"eval_id": ids[one.eval_id], "name": one.name.replace("web", name)}
            if isinstance(one, Allocation | Evaluation):
                fields["deployment_id"] = ids.get(one.deployment_id, "")
            assert not isinstance(one, Deployment) or one.status == "successful"
            records.append(replace(one, **fields))
    index = site.state.last_index
    image = Image(
        last_index=index,
        indexes={},
        nodes=tuple(node(n, status="ready", eligibility="eligible") for n in range(1, nodes + 1)),
        tokens=tuple(token(number) for number in range(tokens)),
        policies=tuple(policy(f"policy-{number:05}") for number in range(policies)),
        later=LaterTables(work=WorkRecords.of(records)),
    )
    return image.with_indexes({table: index for table in Table if table != Table.BOOTSTRAP})
