"""The web UI in a real browser: cluster changes appear without a reload."""

import logging
from pathlib import Path

import httpx
import msgspec
import pytest
import trio

from swimnomad.live.agent.agent import open_agent
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, ClientConfig, ServerConfig
from swimnomad.testing import local_cluster, running_cluster
from tests.interop.browser import PHONE, open_tab
from tests.live.ipc.ipc_client import config
from tests.live.rpc_clusters import server_config

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

LIMIT = 60.0
STATUS = """[...document.querySelectorAll("#members tbody tr")].some((row) =>
  row.cells[0].textContent.startsWith("%s") && /^(%s)$/.test(row.cells[1].textContent))"""
BOOTSTRAP = """(async () => {
  for (;;) {  // Until there is a leader.
    const answer = await fetch("/v1/acl/bootstrap", { method: "POST" });
    if (answer.ok) return (await answer.json()).SecretID;
  }
})()"""
# True once the page is receiving events. Earlier events may have been missed.
HEARS_EVENTS = """!document.getElementById("events").innerText.includes("No events yet")"""
LANE_OF_S3 = """[...document.querySelectorAll("#timeline .lane")].some((lane) =>
  lane.querySelector(".name").textContent === "s3.global" && lane.querySelector(".%s"))"""
# Timeline lane data for a member that is suspected, refutes, fails and rejoins.
LANE = """(async () => {
  const { History } = await import("/ui/history.js");
  const history = new History();
  const begin = history.now();
  history.takeMembers([{ name: "a.x", status: "alive" }], begin);
  const kinds = ["node-suspected", "node-recovered", "member-failed", "member-joined"];
  kinds.forEach((event, number) => {
    history.takeEvent({ event, node: "a.x", time: history.zero + begin + number + 1 });
  });
  const [{ short, states, doubts, refutes }] = history.run.nodes;
  const since = (at) => Math.round(at - begin);
  return [
    short,
    states.map(({ from, to, state }) => [since(from), to < Infinity ? since(to) : null, state]),
    doubts.map(({ at, suspect, failed }) => [since(at), suspect, failed]),
    refutes.map(({ at }) => since(at)),
  ];
})()"""
# Block scope: a global constant named fetch would shadow the one that the page calls.
WITHOUT_LEADER = """{ const { fetch } = window;
window.fetch = (path, options) =>
  /nodes|raft/.test(path) ? new Promise(() => {}) : fetch(path, options); }"""
EVIL = '<img src="x" onerror="document.title = 1">'


async def test_ui_shows_cluster_changes_live(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with (
            local_cluster(3, scale=0.2) as cluster,
            open_tab(f"{cluster['s1'].http_url}/", tmp_path) as tab,
        ):
            # Accept any leader: on a busy machine, leadership can change.
            await tab.until_shown("(leader)")
            for name in cluster.names:
                await tab.until(STATUS % (name, "alive"))
            assert await tab.evaluate("document.querySelectorAll('#ring circle').length") == 3
            assert await tab.evaluate("location.pathname") == "/ui/"

            assert await tab.evaluate(LANE) == [
                "a.x",
                [[0, 3, "running"], [4, None, "running"]],
                [[1, 1, 0], [2, 0, 0], [3, 0, 1], [4, 0, 0]],
                [2],
            ]

            # Text from peers must not be interpreted as HTML.
            await tab.until(HEARS_EVENTS)
            await cluster["s3"].facade.send_event("deploy", EVIL.encode())
            await tab.until_shown(f"event deploy: {EVIL}")
            assert await tab.evaluate("document.images.length") == 0

            assert not tab.failed_requests  # Requests may fail later, if s3 is the leader.
            await cluster.kill("s3")
            await tab.until_shown("s3.global was marked failed")
            # The leader eventually force-leaves it.
            await tab.until(STATUS % ("s3", "failed|left"))
            await tab.until_shown("(leader)")
            # The timeline also shows the failure, in the same colours as the HTML report.
            await tab.until(LANE_OF_S3 % "seen-failed")
            await tab.call("Emulation.setDeviceMetricsOverride", **PHONE)
            await tab.until("document.querySelector('#timeline svg').clientWidth < 390")
            assert await tab.evaluate("document.documentElement.scrollWidth") == 390

            # Requests that need a leader can be slow on a partitioned server. They must not delay
            # the rest of the page.
            await tab.call("Page.addScriptToEvaluateOnNewDocument", source=WITHOUT_LEADER)
            await tab.open(f"{cluster['s1'].http_url}/ui/")
            await tab.until("document.querySelectorAll('#members tbody tr').length === 3")
            assert not tab.complaints
            await cluster.kill("s1")
            await tab.until_shown("The agent is unreachable")


async def test_ui_asks_for_token_when_acls_are_enabled(tmp_path: Path) -> None:
    server = ServerConfig(enabled=True, bootstrap_expect=1)
    acl = AclConfig(enabled=True)
    settings = config(auth="unused", server=server, acl=acl)
    with trio.fail_after(LIMIT):
        async with (
            open_agent(settings) as agent,
            open_tab(f"{agent.http_url}/ui/", tmp_path) as tab,
        ):
            await tab.until_shown("Enter an ACL token")
            token = await tab.evaluate(BOOTSTRAP)
            await tab.evaluate(
                f"""document.getElementById("token").value = "{token}",
                document.querySelector("#access button").click()"""
            )
            await tab.until(STATUS % ("s1", "alive"))
            assert await tab.evaluate("document.getElementById('access').hidden")


def as_client(of: AgentConfig, server: str) -> AgentConfig:
    """Return the configuration of a client of the server at this address."""
    gossip = msgspec.structs.replace(of.gossip, serf_rpc="")
    client = ClientConfig(enabled=True, servers=(server,))
    return msgspec.structs.replace(of, server=ServerConfig(), client=client, gossip=gossip)


async def test_client_ui_shows_data_from_servers(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with local_cluster(1) as cluster:
            rpc = str(cluster["s1"].config.bind("rpc"))
            async with (
                open_agent(as_client(config("c1"), rpc)) as client,
                open_tab(f"{client.http_url}/ui/", tmp_path) as tab,
            ):
                await tab.until(STATUS % ("s1", "alive"))
                await tab.until_shown("Client nodes")
                assert not tab.complaints
                assert not tab.failed_requests


WRITE = """fetch("%s/v1/swimnomad/event?name=x", { method: "POST", mode: "%s" })
  .then((answer) => answer.status)"""


async def test_cross_site_page_cannot_write(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "swimnomad.http")
    with trio.fail_after(LIMIT):
        async with open_agent(server_config("s1")) as agent:
            host, port = agent.http
            own, rebound = agent.http_url, f"http://rebound.example:{port}"
            flag = f"--host-resolver-rules=MAP rebound.example {host}"
            async with open_tab(f"{own}/ui/", tmp_path, flag) as tab:
                assert await tab.evaluate(WRITE % ("", "cors")) == 200
                # DNS rebinding: the browser treats the agent as part of the other site.
                await tab.open(f"{rebound}/v1/regions")
                assert await tab.evaluate(WRITE % ("", "cors")) == 403
                # A page of that site cannot read the agent's response either.
                assert await tab.evaluate(WRITE % (own, "no-cors")) == 0
    requests = [getattr(record, "pairs", {}) for record in caplog.records]
    writes = [request for request in requests if request.get("method") == "POST"]
    assert [request.get("code") for request in writes].count(403) == 2


async def test_ui_of_a_simulated_node_without_raft_lists_its_members(tmp_path):
    with trio.fail_after(LIMIT):
        with running_cluster(3, on="sim", elects=False) as cluster:
            async with open_tab(f"{cluster.http_url()}/", tmp_path) as tab:
                await tab.until_shown("only gossips")
                await tab.until(STATUS % ("s3", "alive"))


async def test_page_of_another_site_reads_nothing(tmp_path):
    status = "fetch('/v1/%s', %s).then((response) => response.status)"
    disguises = ("{}", "{referrerPolicy: 'no-referrer', headers: {'Accept-Language': ''}}")
    with trio.fail_after(LIMIT):
        async with local_cluster(1) as cluster:
            own, (host, port) = cluster["s1"].http_url, cluster["s1"].http
            rebinding = f"--host-resolver-rules=MAP site.example {host}", "--no-proxy-server"
            async with open_tab(
                f"http://site.example:{port}/v1/regions", tmp_path, *rebinding
            ) as tab:
                await tab.until_shown("allowed_origins")
                for path in ("agent/members", "agent/keyring/list", "operator/snapshot"):
                    for options in disguises:
                        assert await tab.evaluate(status % (path, options)) == 403
                await tab.open(f"{own}/v1/regions")
                await tab.until_shown("global")
            async with httpx.AsyncClient(trust_env=False, headers={"Host": "s1.example"}) as client:
                assert (await client.get(f"{own}/v1/agent/members")).status_code == 200


async def test_own_page_works_at_a_service_name(tmp_path):
    """Over plain HTTP beyond loopback, the browser sends no `Sec-Fetch-Site`."""
    with trio.fail_after(LIMIT):
        async with local_cluster(1) as cluster:
            host, port = cluster["s1"].http
            flags = f"--host-resolver-rules=MAP s1 {host}", "--no-proxy-server"
            async with open_tab(f"http://s1:{port}/", tmp_path, *flags) as tab:
                await tab.until(STATUS % ("s1", "alive"))


@pytest.mark.needs("node")
async def test_node_can_read_what_a_page_of_another_site_cannot(tmp_path, caplog):
    """With a name instead of a loopback address, neither sends a `Sec-Fetch-` header."""
    caplog.set_level(logging.DEBUG, "swimnomad.http")
    with trio.fail_after(LIMIT):
        async with open_agent(server_config("s1")) as agent:
            host, port = agent.http
            url = f"http://s1:{port}/v1/agent/members"
            script = f"""
                const found = {{address: "{host}", family: 4}};
                require("dns").lookup = (name, options, done) => done(null, [found]);
                fetch("{url}").then((response) => console.log(response.status));
            """
            done = await trio.run_process(["node", "-e", script], capture_stdout=True)
            assert done.stdout == b"200\n"
            flags = f"--host-resolver-rules=MAP * {host}", "--no-proxy-server"
            async with open_tab(f"http://site.example:{port}/", tmp_path, *flags) as tab:
                options = "mode: 'no-cors', referrerPolicy: 'no-referrer'"
                disguise = "headers: {'Accept-Language': '*', 'User-Agent': 'node'}"
                await tab.evaluate(f"fetch('{url}', {{{options}, {disguise}}}).catch(() => 0)")
    requests = [getattr(record, "pairs", {}) for record in caplog.records]
    refused = [one.get("path") for one in requests if one.get("code") == 403]
    assert refused.count("/v1/agent/members") == 1


UNREACHABLE = """window.realFetch = window.fetch;
window.fetch = () => Promise.reject(new TypeError("Failed to fetch"));"""
SELF_REFUTED = """import("/ui/events.js").then(({ EventList }) => {
  const list = document.createElement("ol");
  const event = { event: "self-refuted", time: 0, node: "s1", accuser: "s1", claim: "suspect" };
  new EventList(list).add(event);
  return list.textContent;
})"""


async def test_error_of_an_action_disappears_when_the_agent_returns(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with (
            local_cluster(1, scale=0.2) as cluster,
            open_tab(f"{cluster['s1'].http_url}/", tmp_path) as tab,
        ):
            await tab.until("document.querySelector('#faults button')")
            assert (await tab.evaluate(SELF_REFUTED)).endswith("its entry in a peer's list")
            await tab.evaluate(UNREACHABLE)
            await tab.evaluate("document.querySelector('#faults button').click()")
            await tab.evaluate("document.querySelector('dialog button').click()")
            await tab.until_shown("Partition: the agent did not answer")
            await tab.until_shown("The agent is unreachable")
            await tab.evaluate("window.fetch = window.realFetch")
            await tab.until("!document.body.innerText.includes('did not answer')")
