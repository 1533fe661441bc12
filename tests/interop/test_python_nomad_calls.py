"""Every python-nomad call gets Nomad's response or the error that jobs are unsupported."""

import inspect
import json
import socket

import httpx
import pytest
import requests
import wsproto

from swimnomad.nomad.interfaces.failures import NO_JOBS, UnsupportedFeature
from swimnomad.testing import running_cluster
from tests.interop.test_python_nomad import Refused, library
from tests.live.http.job_support import job
from tests.nomad.state.state_support import uuid

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("steady_threads")]


def unsupported(feature):
    return 501, UnsupportedFeature(feature).reason


REFUSALS = {
    (501, NO_JOBS): """allocation.stop client.allocation. client.cat. client.gc_ client.ls.
        client.read_at. client.stat. client.stream_ deployment.deployment_ deployment.fail
        deployment.pause deployment.promote job.deregister job.dispatch job.evaluate job.periodic
        job.plan job.re job.stable jobs.parse jobs.register""",
    unsupported("custom namespaces"): "namespace.create namespace.delete namespace.update",
    (501, "Nomad Enterprise only endpoint"): "sentinel.",
    unsupported("variables"): "variable",
    unsupported("fuzzy search"): "search.fuzzy",
    (404, "alloc not found"): "allocation.get",
    (404, "deployment not found"): "deployment.get_deployment(",
    (404, "eval not found"): "evaluation.get_evaluation",
    (404, "job not found"): "job.get_job job.get_summary",
    (404, "policy not found"): "scaling.get_scaling_policy(",
    (404, "job versions not found"): "job.get_versions",
    (400, "ACL bootstrap already done"): "acl.generate",
    (500, 'address "x" was not found in the Raft configuration'): "operator.delete_peer",
}
"""Expected errors, with the name prefixes of the calls that get them. All other calls succeed."""


def calls_of(holder, prefix=""):
    for name, value in inspect.getmembers(holder):
        if name.startswith("_") or name == "request":
            continue
        if inspect.ismethod(value):
            yield f"{prefix}{name}(", value
        elif type(value).__module__.startswith("nomad.api"):
            yield from calls_of(value, f"{prefix}{name}.")


def outcome_of(call, arguments):
    taken = inspect.signature(call).parameters.items()
    given = {name: arguments.get(name, "x") for name, one in taken if one.default is one.empty}
    try:
        call(**given)
    except Refused as error:
        answer = error.nomad_resp
        return answer.status_code, answer.text.removeprefix("rpc error: ").partition(" (")[0]
    return None


def test_every_call_gets_a_response():
    with running_cluster(1, clients=1, acl={}) as cluster, requests.Session() as session:
        session.trust_env = False  # Otherwise each request scans the environment for proxies.
        server, client = (
            library.Nomad(
                address=cluster.http_url(name), token=cluster.token(), timeout=30, session=session
            )
            for name in ("s1", "c1")
        )
        node, (member,) = client.nodes.get_nodes()[0]["ID"], cluster.members("s1")
        token = client.acl.create_token({"Type": "management"})
        policy = {"Name": token["AccessorID"], "Rules": ""}
        usual = {
            "id_": uuid(1),
            "job": job(),
            "nomad_job_dict": job(),
            "version": 0,
            "stable": True,
            "pause": True,
            "context": "all",
            "drain_spec": {"Deadline": 1},
        }
        special = {
            "acl.": {"id_": token["AccessorID"], "token": token, "policy": policy},
            "acl.create_token": {"token": {"Type": "management"}},
            "agent.join": {"addresses": member.address},
            "agent.update": {"addresses": f"{member.tags['rpc_addr']}:{member.tags['port']}"},
            "job.": {"id_": "web"},
            "namespace.": {"id_": "default"},
            "node.": {"id_": node},
        }
        # Use a client node so that each call also goes over RPC; gossip calls need a server.
        calls = dict(calls_of(client))
        calls["agent.join_agent("], calls["agent.force_leave("] = (
            server.agent.join_agent,
            server.agent.force_leave,
        )
        calls["node.eligible_node("] = lambda: client.node.eligible_node(node, ineligible=True)
        found, expected = {}, {}
        for name in sorted(calls, key=lambda name: "delete" in name or "purge" in name):
            arguments = dict(usual)
            for prefix, more in special.items():
                arguments |= more if name.startswith(prefix) else {}
            found[name] = outcome_of(calls[name], arguments)
            fitting = (
                one for one, names in REFUSALS.items() if name.startswith(tuple(names.split()))
            )
            expected[name] = next(fitting, None)
        assert found == expected
        assert len(found) > 90


def test_job_streams_events_refuses_exec_and_is_rescheduled_after_failover():
    with (
        running_cluster(3, clients=2, fake_jobs=True) as cluster,
        httpx.Client(base_url=f"{cluster.http_url('c1')}/v1", timeout=60, verify=False) as http,
    ):
        http.put("/jobs", json=job(2, Update={"MinHealthyTime": 0})).raise_for_status()
        with http.stream("GET", "/event/stream?topic=Deployment") as answer:
            events = (
                one for line in answer.iter_lines() for one in json.loads(line).get("Events", ())
            )
            assert any(one["Payload"]["Deployment"]["Status"] == "successful" for one in events)
        check_exec_closes_websocket_with_reason(http)
        nodes = {one["Name"]: one["ID"] for one in http.get("/nodes").json()}
        cluster.kill(cluster.leader)
        cluster.wait_until(lambda: bool(cluster.leader))
        leader = f"{cluster.http_url(cluster.leader)}/v1"
        http.put(f"{leader}/node/{nodes['c2']}/drain?enable=true").raise_for_status()

        def running():
            found = http.get(
                f"{leader}/allocations", params={"filter": 'ClientStatus == "running"'}
            )
            return [one["NodeName"] for one in found.json()]

        cluster.wait_until(lambda: running() == ["c1", "c1"])


TEXT_FRAME = b"\x81\x82\0\0\0\0{}"


def exec_refusal(url, alloc_id):
    """Return the close code and reason received by a client that sends a lot of input."""
    client = wsproto.WSConnection(wsproto.ConnectionType.CLIENT)
    upgrade = wsproto.events.Request(url.host, f"/v1/client/allocation/{alloc_id}/exec")
    with socket.create_connection((url.host, url.port), timeout=30) as connection:
        connection.sendall(client.send(upgrade))
        client.receive_data(connection.recv(4096))
        connection.sendall(TEXT_FRAME * 1000)
        while data := connection.recv(4096):
            client.receive_data(data)
    _, closed = client.events()
    return closed.code, closed.reason


def check_exec_closes_websocket_with_reason(http):
    known = http.get("/allocations").json()[0]["ID"]
    assert exec_refusal(http.base_url, known) == (1011, NO_JOBS)
    assert exec_refusal(http.base_url, uuid(1)) == (1008, f'Unknown allocation "{uuid(1)}"')
    assert http.get(f"/client/allocation/{uuid(1)}/exec").status_code == 404
