"""Large requests return correct responses without starving heartbeats."""

import json
import random
import zlib
from urllib.parse import quote

import msgspec
import pytest
import trio

from swimnomad.live.http.app import create_app
from swimnomad.live.http.dialect import encode_json
from swimnomad.live.http.sending import CHUNK_BYTES
from swimnomad.live.rpc import long_replies
from swimnomad.nomad.api.fields import to_json
from swimnomad.nomad.api.jobs import AllocList, NodeGetAllocs
from swimnomad.nomad.api.operations import OPERATIONS
from swimnomad.nomad.interfaces.raft_api import SavedSnapshot
from swimnomad.nomad.jobs import reads
from swimnomad.nomad.jobs.specs import JOBS_MAX, TASKS_MAX
from swimnomad.nomad.state.archive import ARCHIVE_BYTES_MAX, pack, unpack
from swimnomad.nomad.state.commands import DeleteTokens, UpsertTokens, encode_command
from swimnomad.nomad.state.records import NODES_MAX, POLICIES_MAX, TOKENS_MAX
from swimnomad.nomad.state.snapshot import MAGIC, LoadedState, read_image, write_image
from tests.live.http.asgi_client import stream
from tests.live.http.job_support import JobSite, job
from tests.live.http.test_state_endpoints import Site
from tests.nomad.consensus_fakes import apply
from tests.nomad.large_state import large_image
from tests.nomad.request_support import region
from tests.nomad.state.state_support import token, uuid
from tests.stalls import longest_gil_hold, measure_stalls

STALL_MAX = 0.2
"""Max CPU seconds per loop iteration; a leader steps down after 0.5 s without quorum."""
GZIP = {"Accept-Encoding": "gzip"}


async def site_with(image):
    site = JobSite(0)
    site.state.adopt(LoadedState(image))
    return site


async def follower_with(image):
    found = await region(2, acl_enabled=True)
    found.state.adopt(LoadedState(image))
    site = Site(found)
    site.app = create_app(found.agents[1].agent)
    return site


async def count_in(site, path, word):
    """Download a gzipped response without keeping it, and count a word in it."""
    count, tail, decompressor = 0, b"", zlib.decompressobj(31)
    async with stream(site.app, f"/v1/{path}", headers=GZIP) as response:
        assert response.status == 200, path
        async for data in response.pieces:
            while data:
                text = tail + decompressor.decompress(data, CHUNK_BYTES)
                count, tail = count + text.count(word), text[1 - len(word) :]
                data = decompressor.unconsumed_tail
                await trio.lowlevel.checkpoint()
    assert decompressor.eof
    return count


# --- correct responses ----------------------------------------------------------------------------


@pytest.mark.parametrize(("query", "encoding"), [("", "identity"), ("?pretty", "gzip")])
async def test_chunked_list_matches_one_shot_encoding(query, encoding):
    image = await large_image(2, 100)
    site = await site_with(image)
    found = await site.ask("GET", f"/v1/allocations{query}", Accept_Encoding=encoding)
    assert len(found.body) > CHUNK_BYTES or not query
    assert found.body == encode_json(found.json, pretty=bool(query))
    assert [one["ID"] for one in found.json] == sorted(a.id for a in image.later.work.allocations)
    assert found.headers["x-nomad-index"] == str(image.last_index)


async def test_list_is_consistent_while_jobs_are_purged(monkeypatch):
    site = await site_with(await large_image(4))
    before = await site.get("/v1/allocations")
    purged, scanning, by_prefix = [], trio.Event(), reads._by_prefix

    def scan(*arguments):  # The read's index is fixed in its first time slice.
        scanning.set()
        return by_prefix(*arguments)

    monkeypatch.setattr(reads, "_by_prefix", scan)

    async def purge():
        while site.state.work.job_ids():
            await trio.lowlevel.checkpoint()
            if scanning.is_set():
                job_id = site.state.work.job_ids()[-1]
                purged.append(site.state.work.change((), list(site.state.work.of_job(job_id))))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(purge)
        during = await site.get("/v1/allocations")
        assert purged
    assert (during.body, during.headers) == (before.body, before.headers)


async def test_filter_error_in_last_row_still_returns_400():
    image = await large_image(3)
    last = max(one.id for one in image.later.work.allocations)
    expression = quote(f'ID != "{last}" or Unknown == 1')
    found = await (await site_with(image)).get(f"/v1/allocations?filter={expression}")
    assert (found.status, "no such field" in found.text) == (400, True)


async def test_incremental_rpc_reply_encoding_matches_one_shot_encoding():
    site = await follower_with(await large_image(1, 20))
    for request in (AllocList(region="global"), NodeGetAllocs(region="global", node_id=uuid(1))):
        operation, reply = OPERATIONS[type(request)], await site.region.ask(request)
        data = await long_replies.encode_rpc_reply(operation, reply)
        assert data == operation.reply.encode(reply)
        decoded = await long_replies.decode_rpc_reply_untrusted(operation, data)
        assert decoded == operation.reply.decode_untrusted(data)
        assert to_json(decoded) == to_json(reply)


async def test_oversized_forwarded_list_error_suggests_alternative(monkeypatch):
    monkeypatch.setattr(long_replies, "REPLY_BYTES_MAX", 1 << 20)
    site = await follower_with(await large_image(10))
    found = await site.get("/v1/allocations")
    assert found.status == 500
    assert "Alloc.List exceeds the RPC limit of 1 MiB; send the request to the leader" in found.text


async def test_incremental_snapshot_encoding_matches_one_shot_encoding():
    image = await large_image(2, 20, tokens=20, policies=2)
    data = write_image(image)
    assert data[len(MAGIC) + 33 :] == msgspec.msgpack.encode(image)
    assert read_image(data) == image


async def test_captured_state_excludes_later_writes():
    site = await site_with(await large_image(1, 3))
    before, encode = site.state.snapshot(), site.state.capture()
    await site.write("jobs", job(1, ID="job-0"))
    site.add_node(99)
    assert encode() == before != site.state.snapshot()


# --- time for heartbeats --------------------------------------------------------------------------


@pytest.mark.real_clock
async def test_concurrent_large_reads_do_not_stall_the_loop():
    site = await site_with(await large_image(5))
    expression = quote(" or ".join(f"Name == n{number}" for number in range(200)))
    paths = [f"allocations?filter={expression}", f"node/{uuid(1)}/allocations", "allocations"]
    with measure_stalls() as stalls:
        async with trio.open_nursery() as nursery:
            for path in paths:
                nursery.start_soon(count_in, site, path, b"ID")
    assert stalls.longest < STALL_MAX


@pytest.mark.real_clock
async def test_reads_at_job_limit_do_not_stall_loop():
    image = await large_image(JOBS_MAX, TASKS_MAX)
    site, last = await site_with(image), image.later.work.allocations[-1]
    for path, word, count in (
        ("jobs", b'"JobSummary"', JOBS_MAX),
        ("evaluations", b'"TriggeredBy"', len(image.later.work.evaluations)),
        ("deployments", b'"JobSpecModifyIndex"', JOBS_MAX),
        ("scaling/policies", b'"Target"', JOBS_MAX),
        ("allocations", b'"EvalID"', JOBS_MAX * TASKS_MAX),
        (f"node/{uuid(1)}/allocations?per_page=1000", b'"EvalID"', 1000),
        (f"evaluation/{last.eval_id}/allocations", b'"EvalID"', TASKS_MAX),
        (f"deployment/allocations/{last.deployment_id}", b'"EvalID"', TASKS_MAX),
    ):
        with measure_stalls() as stalls:
            assert await count_in(site, path, word) == count, path
        # Freeing 200,000 rows is a single step, which takes up to 0.2 s.
        assert stalls.longest < STALL_MAX * (2 if count == JOBS_MAX * TASKS_MAX else 1), path
    with measure_stalls() as stalls:
        found = await site.ask("PUT", "/v1/search", {"Context": "all"})
    assert found.json["Truncations"]["allocs"]
    assert stalls.longest < STALL_MAX


@pytest.mark.real_clock
async def test_forwarded_reads_at_node_token_and_policy_limits():
    image = await large_image(nodes=NODES_MAX, tokens=TOKENS_MAX, policies=POLICIES_MAX)
    site = await follower_with(image)
    for path, count in (
        ("nodes", NODES_MAX),
        ("acl/tokens", TOKENS_MAX),
        ("acl/policies", POLICIES_MAX),
    ):
        with measure_stalls() as stalls:
            assert await count_in(site, path, b'"ModifyIndex"') == count
        assert stalls.longest < STALL_MAX, path


@pytest.mark.real_clock
async def test_drain_and_garbage_collection_at_job_limit():
    site = await site_with(await large_image(JOBS_MAX, TASKS_MAX, nodes=11))
    with measure_stalls() as stalls:
        assert (await site.ask("PUT", "/v1/system/gc")).status == 200
        drain = await site.ask("PUT", f"/v1/node/{uuid(11)}/drain", {"DrainSpec": {"Deadline": -1}})
        assert drain.status == 200
        await site.scheduler.run_round()
        assert not site.state.node(uuid(11)).drain
        assert (await site.ask("PUT", f"/v1/node/{uuid(11)}/evaluate")).status == 200
    assert stalls.longest < STALL_MAX


def many_groups(image):
    """A job near the size limit whose task groups are as small as possible."""
    task = {"Name": "t", "Driver": "docker", "Config": {"image": image}}
    groups = [{"Name": f"g{number}", "Count": 4, "Tasks": [task]} for number in range(50)]
    return job(TaskGroups=groups, Type="batch")


def large_task(image):
    """A job near the size limit with as many values as possible."""
    spec = job(TASKS_MAX, image, Type="batch")
    spec["Job"]["TaskGroups"][0]["Tasks"][0]["Env"] = {f"{n:x}": image for n in range(7000)}
    return spec


@pytest.mark.real_clock
@pytest.mark.parametrize("spec", [many_groups, large_task])
async def test_registration_plan_and_diff_at_size_limits(spec):
    site = await site_with(await large_image(nodes=NODES_MAX))
    for version in range(6):
        body = spec(f"v{version}")
        with measure_stalls() as stalls:
            assert (await site.write("job/web/plan", body | {"Diff": True}))["Diff"]
        assert stalls.longest < STALL_MAX
        with measure_stalls() as stalls:
            await site.write("jobs", body)
        assert stalls.longest < STALL_MAX
    with measure_stalls() as stalls:
        assert await count_in(site, "job/web/versions?diffs=true", b'"SubmitTime"') == 6
    assert stalls.longest < STALL_MAX


@pytest.mark.real_clock
async def test_event_stream_catch_up_on_full_buffer_does_not_stall_loop():
    site = JobSite()
    for number in range(35):
        await site.write("jobs", job(TASKS_MAX, ID=f"job-{number}", Type="batch"))

    async def read(topic):
        async with stream(site.app, f"/v1/event/stream?topic={topic}") as events:
            while b"job-34" not in (piece := await events.pieces.receive()):
                pass
            assert json.loads(piece)["Events"]

    with measure_stalls() as stalls:
        async with trio.open_nursery() as nursery:
            for topic in ["*"] * 2 + ["Job:job-34"] * 50:
                nursery.start_soon(read, topic)
    assert stalls.longest < STALL_MAX


@pytest.mark.real_clock
async def test_large_bodies_and_policies_do_not_stall_loop():
    site = JobSite(acl=True)
    rules = "".join(f'namespace "n{number}" {{policy="read"}}\n' for number in range(1900))
    secret = site.token_for(rules + 'namespace "default" {policy="write"}')
    apply(site.state, UpsertTokens((token(2, type="management", policies=()),)))
    manager, oversized = token(2).secret_id, job()
    oversized["Job"]["TaskGroups"][0]["Tasks"][0]["Config"] = {"values": [0] * 500_000}
    for method, path, body, sender, status in (
        ("GET", "jobs", None, secret, 200),
        ("PUT", "acl/policy/long", {"Name": "long", "Rules": rules}, manager, 200),
        ("GET", "acl/policy/long", None, manager, 200),
        ("PUT", "acl/policy/long", {"Name": "long", "Rules": rules * 14}, manager, 404),
        ("PUT", "jobs", oversized, manager, 500),
    ):
        with measure_stalls() as stalls:
            found = await site.ask(method, f"/v1/{path}", body, X_Nomad_Token=sender)
        assert (found.status, stalls.longest < STALL_MAX) == (status, True), (method, path)


@pytest.mark.real_clock
async def test_bulk_token_deletion_does_not_stall_loop():
    site = await site_with(await large_image(tokens=TOKENS_MAX))
    accessors = [one.accessor_id for one in site.state.tokens()]
    with measure_stalls() as stalls:
        site.state.apply(
            site.state.last_index + 1, encode_command(DeleteTokens(accessors[:27_000]))
        )
    assert stalls.longest < STALL_MAX
    assert [one.accessor_id for one in site.state.tokens()] == accessors[27_000:]


@pytest.mark.real_clock
async def test_backup_save_and_load_at_job_limit_do_not_hold_gil():
    site = await site_with(await large_image(JOBS_MAX, TASKS_MAX))
    with measure_stalls() as stalls:
        encode = site.state.capture()
    assert stalls.longest < STALL_MAX

    def save_and_load():
        archive = pack(SavedSnapshot(1, 1, (), encode()), 0)
        return site.state.read(unpack(archive).state)

    loaded, longest_call = await longest_gil_hold(save_and_load)
    assert longest_call < STALL_MAX
    with measure_stalls() as stalls:
        site.state.adopt(loaded)
        encode = None  # Frees the previous state.
    assert stalls.longest < STALL_MAX
    assert len(site.state.work.job_ids()) == JOBS_MAX


@pytest.mark.real_clock
async def test_packing_archive_at_size_limit_does_not_hold_gil():
    # The block is larger than gzip's window, so repeating it does not make it compressible.
    block = random.Random(1).randbytes(1 << 20)
    state = MAGIC + block * (ARCHIVE_BYTES_MAX // len(block) - 1)
    archive, longest_call = await longest_gil_hold(lambda: pack(SavedSnapshot(1, 1, (), state), 0))
    assert longest_call < STALL_MAX
    assert len(archive) > len(state)
    assert unpack(archive).state == state
