"""The web UI in a real browser: member pages, leaderless agents and faults."""

import time
from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.live.agent.agent import open_agent
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, GossipConfig, ServerConfig
from swimnomad.testing import local_cluster
from tests.interop.browser import LAPTOP, PHONE, Tab, open_tab
from tests.interop.test_page import BOOTSTRAP, HEARS_EVENTS
from tests.live.rpc_clusters import server_config

pytestmark = [pytest.mark.live, pytest.mark.needs("chromium")]

LIMIT = 60.0
ROWS = "document.querySelectorAll('#members tbody tr').length"
HIDDEN = "document.getElementById('%s').hidden"
BUTTON = """[...document.querySelectorAll("%s button")].find((one) =>
  one.textContent === "%s")"""
USE_TOKEN = """document.getElementById("token").value = "%s",
  document.querySelector("#access button").click()"""
READER = """(async () => {
  const put = async (path, value) => {
    const headers = { "X-Nomad-Token": "%s" };
    return fetch(path, { method: "PUT", headers, body: JSON.stringify(value) });
  };
  const Rules = 'agent { policy = "read" } node { policy = "read" }';
  await put("/v1/acl/policy/reader", { Name: "reader", Rules });
  const made = await put("/v1/acl/token", { Name: "r", Type: "client", Policies: ["reader"] });
  return (await made.json()).SecretID;
})()"""
# The leader lane lists the leaders in order.
LEADERS = """/%s.*%s/.test([...document.querySelectorAll("#timeline .leads + text")]
  .map((one) => one.textContent).join(" "))"""
# Fake a pool of 100 members by repeating the only member in API responses.
HUNDRED = """{ const { fetch } = window;
window.fetch = async (path, options) => {
  const answer = await fetch(path, options);
  if (path !== "/v1/agent/members") return answer;
  const found = await answer.json();
  const [one] = found.Members;
  for (let number = 2; number <= 100; number++) {
    const status = number % 10 ? "alive" : "failed";
    found.Members.push({ ...one, Name: `server-${number}.global`, Status: status });
  }
  return new Response(JSON.stringify(found));
}; }"""
OTHER_RING = """import("/ui/members.js").then(({ ring }) => {
  const member = (_, number) =>
    ({ name: `<b>server-${number}.global`, status: "failed", accusers: [], leads: !number });
  document.getElementById("ring").replaceChildren(ring(Array.from({ length: %d }, member)));
  const frame = document.querySelector("#ring svg").getBoundingClientRect();
  return [...document.querySelectorAll("#ring text")].every((label) => {
    const { left, right, top, bottom } = label.getBoundingClientRect();
    return label.textContent.startsWith("<b>") &&
      left >= frame.left && right <= frame.right && top >= frame.top && bottom <= frame.bottom;
  });
})"""


async def press(tab: Tab, place: str, label: str) -> None:
    """Wait for the button with this label and click it."""
    button = BUTTON % (place, label)
    await tab.until(button)
    await tab.evaluate(f"{button}.click()")


async def test_member_page_lists_suspicions(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with (
            local_cluster(3) as cluster,
            open_tab(f"{cluster['s1'].http_url}/ui/servers/s3.global", tmp_path) as tab,
        ):
            for shown in ("s3.global, as this agent", "Round trip", "raft_vsn", "← All members"):
                await tab.until_shown(shown)
            await cluster.kill("s3")
            await tab.until_shown("Suspected by s")
            assert await tab.evaluate("document.querySelectorAll('#member .countdown').length")
            await tab.until_shown("s3.global was marked failed")
            # The member page is a client-side view, so navigating back and forth keeps the history.
            await tab.evaluate("document.querySelector('#all a').click()")
            await tab.until(f"{ROWS} === 3")
            await tab.evaluate("history.back()")
            await tab.until(f"!{HIDDEN % 'member'}")
            await tab.until_shown("s3.global was marked failed")
            await press(tab, "#faults", "Force leave")
            await press(tab, "dialog", "Force leave")
            await tab.until_shown("s3.global was forced to leave")
            assert not tab.complaints


def with_long_suspicions_on_s1(config: AgentConfig) -> AgentConfig:
    if config.name != "s1":
        return config
    gossip = msgspec.structs.replace(config.gossip, suspicion_mult=100)
    return msgspec.structs.replace(config, gossip=gossip)


@pytest.mark.parametrize(
    ("agent", "reason"),
    [
        ("s1", "s3.global is failed because another peer's timer ran out; this agent's had"),
        ("s2", "s3.global did not refute the suspicion before this agent's timer ran out"),
    ],
)
async def test_events_say_whose_suspicion_timer_ran_out(
    tmp_path: Path, agent: str, reason: str
) -> None:
    with trio.fail_after(LIMIT):
        async with (
            local_cluster(3, elects=False, config=with_long_suspicions_on_s1) as cluster,
            open_tab(f"{cluster[agent].http_url}/ui/", tmp_path) as tab,
        ):
            await tab.until(f"{ROWS} === 3 && {HEARS_EVENTS}")
            await cluster.kill("s3")
            await tab.until_shown("suspect, at most ")
            await tab.until_shown(reason)


async def test_ui_loads_promptly_without_leader(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with local_cluster(3) as cluster:
            raft = cluster["s1"].raft
            assert raft is not None
            await cluster["s1"].facade.send_event("before", b"")
            cluster.partition("s1")
            await cluster.wait_until(lambda: raft.consensus.leader is None)
            url = f"{cluster['s1'].http_url}/ui/"
            async with open_tab("about:blank", tmp_path) as tab:
                began = time.monotonic()
                await tab.open(url)
                await tab.until(f"{ROWS} === 3")
                assert time.monotonic() - began < 4  # a request that needs a leader takes 5 s
                await tab.until_shown("none elected")
                # The other agents are unreachable, but no request was rejected.
                assert not tab.complaints
                assert not tab.failed_requests
                await cluster.heal()
                await tab.until_shown("is the leader, term")
                await tab.until('document.querySelector("#timeline .leads")')


async def test_hundred_members_fit_on_mobile_screen(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with (
            open_agent(server_config("s1")) as agent,
            open_tab("about:blank", tmp_path) as tab,
        ):
            await tab.call("Emulation.setDeviceMetricsOverride", **PHONE)
            await tab.call("Page.addScriptToEvaluateOnNewDocument", source=HUNDRED)
            await tab.open(f"{agent.http_url}/ui/")
            await tab.until("document.querySelectorAll('#members .tiles li').length === 100")
            assert await tab.evaluate("document.documentElement.scrollWidth") == 390
            await press(tab, "#members", "Show as a table")
            await tab.until(f"{ROWS} === 100")
            assert await tab.evaluate("document.documentElement.scrollWidth") == 390
            assert not tab.complaints


async def test_ui_breaks_and_heals_links_after_confirmation(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with (
            local_cluster(2) as cluster,
            open_tab(f"{cluster['s1'].http_url}/ui/", tmp_path) as tab,
        ):
            port = cluster["s1"].facade.faults
            await tab.until_shown("No active link faults")
            await press(tab, "#faults", "Partition")
            await press(tab, "dialog", "Cancel")
            assert not port.list_faults()

            await tab.evaluate(
                """document.querySelector('#members a[href$="s2.global"]').click()"""
            )
            await press(tab, "#faults", "Delay")
            await press(tab, "dialog", "Delay")
            await tab.until_shown("delay 200 ms")
            (fault,) = port.list_faults().values()
            assert fault.hosts == (cluster["s2"].config.bind_addr,)
            assert fault.latency is not None
            assert fault.latency.a == 0.2
            await press(tab, "#faults", "Remove")
            await tab.until_shown("No active link faults")
            assert not port.list_faults()
            assert not tab.complaints
            assert not tab.failed_requests

            await tab.evaluate("document.querySelector('#all a').click()")
            await press(tab, "#faults", "Leave")
            await press(tab, "dialog", "Leave")
            await tab.until_shown("The agent is unreachable")
            await cluster.wait_until(lambda: cluster.statuses("s2")["s1"] == "left")


async def test_ui_offers_faults_only_when_permitted(tmp_path: Path) -> None:
    closed = server_config("s1")  # without --allow-faults
    gossip = GossipConfig(profile="local", allow_faults=True)
    server = ServerConfig(enabled=True, bootstrap_expect=1)
    guarded = server_config("s2", acl=AclConfig(enabled=True), gossip=gossip, server=server)
    with trio.fail_after(LIMIT):
        async with open_agent(closed) as agent, open_tab(f"{agent.http_url}/ui/", tmp_path) as tab:
            await tab.until(f"{ROWS} === 1")
            assert await tab.evaluate(HIDDEN % "break")
            async with open_agent(guarded) as other:
                await tab.open(f"{other.http_url}/ui/")
                await tab.until_shown("Enter an ACL token")
                assert not tab.failed_requests  # They would show up as console errors.
                token = await tab.evaluate(BOOTSTRAP)
                reader = await tab.evaluate(READER % token)
                await tab.evaluate(USE_TOKEN % reader)
                await tab.until(f"{ROWS} === 1")
                assert await tab.evaluate(HIDDEN % "break")
                await tab.evaluate(USE_TOKEN % token)
                await tab.until(f"!{HIDDEN % 'break'}")
                assert await tab.evaluate(HIDDEN % "access")
            assert not tab.complaints


async def test_history_includes_events_before_page_load(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with local_cluster(3, scale=0.2) as cluster:
            before = cluster.leader
            assert before is not None
            await cluster.kill(before)
            await cluster.wait_until(lambda: bool(cluster.leader))
            after = cluster.leader
            assert after is not None
            witness = next(name for name in cluster.names if name != after)
            url = f"{cluster[witness].http_url}/ui/servers/{after}.global"
            async with open_tab(url, tmp_path) as tab:
                await tab.until_shown(f"{after}.global is the leader, term")
                await tab.until(LEADERS % (before, after))
                assert not tab.complaints


async def test_ring_labels_are_full_names_outside_the_ring(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with open_tab("about:blank", tmp_path) as tab:
            await tab.call("Emulation.setDeviceMetricsOverride", **LAPTOP)
            async with open_agent(server_config("s1")) as agent:
                await tab.open(f"{agent.http_url}/ui/")
                await tab.until("document.querySelector('#ring text')?.textContent === 's1.global'")
            await tab.until_shown("The agent is unreachable")  # No poll redraws the ring now.
            for members in (3, 5, 7, 8, 12, 100):
                assert await tab.evaluate(OTHER_RING % members), members
                # The boxes of rotated labels overlap even if the labels do not.
                others = "#ring :is(circle, path, text)" if members <= 8 else "#ring circle"
                assert await tab.overlapping("#ring text", others) == [], members
