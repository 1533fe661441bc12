"""The lab's API, in virtual time and without a socket."""

import json
from collections.abc import AsyncIterator
from typing import Any

import httpx
import pytest
import trio
from trio.testing import MockClock

from swimnomad.base.names import Address
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Alive
from swimnomad.scenario.files.loader import load_text
from swimnomad.sim.cores import find_gossip_node
from swimnomad.tools.lab.guard import Guard
from swimnomad.tools.lab.server import create_lab
from swimnomad.tools.lab.settings import plain_scenario
from swimnomad.tools.lab.sim_session import SimSession
from swimnomad.tools.lab.tabs import Tab, TabEvents
from tests.tools.served.gossip.wire import SERF_VERSIONS

HOST = "127.0.0.1:4700"


class Lab:
    """A session with its server, and a client that has the token."""

    def __init__(self, session: SimSession, client: httpx.AsyncClient) -> None:
        self.session = session
        self.client = client

    async def post(self, path: str, **body: object) -> Any:
        answer = await self.client.post(f"/api/{path}", json=body)
        assert answer.status_code == 200, answer.text
        return answer.json()

    async def refused(self, path: str, **body: object) -> str:
        answer = await self.client.post(f"/api/{path}", json=body)
        assert answer.status_code == 400
        return str(answer.json()["error"])

    async def get(self, path: str) -> Any:
        answer = await self.client.get(f"/api/{path}")
        assert answer.status_code == 200, answer.text
        return answer.json()

    def tab(self) -> Tab:
        return Tab(self.session)


def news(tab: Tab) -> dict[str, Any]:
    """Return the latest unsent event of each type for a tab."""
    return {event["type"]: event for event in map(json.loads, tab.news())}


@pytest.fixture
async def lab() -> AsyncIterator[Lab]:
    session, guard = SimSession(plain_scenario(8, None, "sim"), 3), Guard("127.0.0.1")
    guard.listen_on(Address("127.0.0.1", 4700))
    client = httpx.AsyncClient(
        transport=httpx.ASGITransport(create_lab(session, guard)),
        base_url=f"http://{HOST}",
        headers={"x-lab-token": guard.token},
    )
    async with client, trio.open_nursery() as nursery:
        await nursery.start(session.run)
        yield Lab(session, client)
        nursery.cancel_scope.cancel()


async def test_simulated_time_advances_at_the_selected_speed(
    lab: Lab, autojump_clock: MockClock
) -> None:
    await trio.sleep(2.0)
    assert lab.session.stage.now == pytest.approx(2.0, abs=0.1)
    await lab.post("pace", pace=10)
    await trio.sleep(1.0)
    assert lab.session.stage.now == pytest.approx(12.0, abs=1.0)
    await lab.post("pause", paused=True)
    await trio.sleep(1.0)
    now = lab.session.stage.now
    await trio.sleep(1.0)
    assert lab.session.stage.now == now
    await lab.post("step")
    assert now < lab.session.stage.now < now + 0.5
    now = lab.session.stage.now
    await lab.post("step", seconds=1)
    assert lab.session.stage.now == now + 1
    assert "speed must be between 0.01 and 1000, got 0" in await lab.refused("pace", pace=0)
    assert "got -1 s" in await lab.refused("step", seconds=-1)


async def test_tab_receives_events(lab: Lab, autojump_clock: MockClock) -> None:
    tab = lab.tab()
    first = news(tab)
    assert first["begin"]["head"]["nodes"] == 8
    assert [line[1] for line in first["lines"]["lines"]].count("node") == 8
    assert first["pace"]["pace"] == 1
    assert first["actions"]["actions"] == []
    await trio.sleep(1.5)
    later = news(tab)
    assert list(later) == ["lines", "packets", "summary"]
    assert later["lines"]["now"] > first["lines"]["now"]
    sent, arrived, source, target, kind, text = later["packets"]["packets"][0]
    assert sent < arrived < sent + 0.1
    assert source != target
    assert kind in ("ping", "ack", "push-pull")
    assert text.startswith(kind)
    answer = await lab.post("do", step={"kill": {"target": ["node-3"]}})
    assert answer == {"text": "kill node-3"}
    told = news(tab)
    assert [one["text"] for one in told["actions"]["actions"]] == ["kill node-3"]
    assert "killed" in [line[3] for line in told["lines"]["lines"] if line[1] == "life"]


async def test_two_tabs_receive_the_same_events(lab: Lab, autojump_clock: MockClock) -> None:
    one = lab.tab()
    lines = [*news(one)["lines"]["lines"]]
    await lab.post("do", step={"kill": "node-3"})
    await trio.sleep(5.0)
    lines += news(one)["lines"]["lines"]
    assert news(lab.tab())["lines"]["lines"] == lines


async def test_events_are_sent_ten_times_per_second(lab: Lab, autojump_clock: MockClock) -> None:
    events = TabEvents(lab.session)
    assert (await anext(events)).startswith(b'data: {"type":"begin"')
    start = trio.current_time()
    for _ in range(10):
        assert b'"type":"lines"' in await anext(events)
    assert 0.9 < trio.current_time() - start < 1.5


async def test_rewind_and_resume(lab: Lab, autojump_clock: MockClock) -> None:
    await trio.sleep(3.0)
    await lab.post("do", step={"kill": "node-3"})
    await trio.sleep(12.0)
    await lab.post("pause", paused=True)
    end, lines = lab.session.stage.now, list(lab.session.stage.lines)
    tab = lab.tab()
    news(tab)
    await lab.post("back", to=2.0)
    told = news(tab)
    assert told["begin"]["world"] == 1
    assert told["lines"]["now"] == 2.0
    assert told["actions"]["actions"][0]["is_undone"]
    assert lab.session.stage.facts.nodes.lives["node-3"] == "running"
    await lab.post("back", to=2.0, redo=True)  # the action is repeated at its original time
    assert [one["text"] for one in news(tab)["actions"]["planned"]] == ["kill node-3"]
    await lab.post("back", to=end, redo=True)
    assert lab.session.stage.lines == lines
    assert "got -1 s" in await lab.refused("back", to=-1)


async def test_rerun_with_different_settings(lab: Lab, autojump_clock: MockClock) -> None:
    await lab.post("do", step={"kill": "node-3"})
    await trio.sleep(20.0)
    before = lab.session.stage.now
    answer = await lab.post("again", overrides={"suspicion_mult": 12})
    assert lab.session.stage.now == pytest.approx(before, abs=0.1)
    head, *_, end = answer["lines"]
    assert head["nodes"] == 8
    assert end["end"] == pytest.approx(before, abs=0.1)
    figures = answer["summary"]
    assert figures["changed"] == [["suspicion_mult", "3", "12"]]
    rows = {title: values for title, *values in figures["figures"]}
    assert rows["Flaps"] == ["0", "0"]
    before, after = (float(text.strip("– s") or 99) for text in rows["Median detection time"])
    assert before * 2 < after
    await lab.post("settings", overrides={"probe_interval": "2s"}, profile="lan", seed=5)
    settings = news(lab.tab())["begin"]["settings"]
    assert lab.session.stage.scenario.cluster.overrides == {"probe_interval": 2}
    assert (settings["profile"], settings["seed"]) == ("lan", "5")
    assert "probe_intervall" in await lab.refused("again", overrides={"probe_intervall": "2s"})
    assert "expected lan" in await lab.refused("settings", profile="slow")


@pytest.mark.parametrize("seed", [-3, "-3", "x", "1.5", "²", 2**63])
async def test_seed_that_run_refuses_is_refused(lab: Lab, seed: object) -> None:
    for path in ("settings/preview", "again", "settings"):
        assert "seed: expected a whole number from 0 to" in await lab.refused(path, seed=seed)


async def test_product_restricts_the_available_settings(
    lab: Lab, autojump_clock: MockClock
) -> None:
    await lab.post("settings", overrides={"probe_interval": "2s"})
    await lab.post("settings", product="tempo")
    settings = news(lab.tab())["begin"]["settings"]
    assert (settings["product"], settings["profiles"]) == ("tempo", ["lan"])
    assert lab.session.stage.scenario.cluster.overrides == {}
    assert {one["name"]: one["value"] for one in settings["adjustable"]} == {
        "gossip_interval": "1s",
        "gossip_nodes": 2,
        "retransmit_mult": 2,
        "push_pull_interval": "30s",
    }
    assert "Tempo has no setting" in await lab.refused("again", overrides={"suspicion_mult": 6})
    assert "did you mean 'consul'" in await lab.refused("settings", product="counsul")


async def test_reset_restores_the_initial_state(lab: Lab, autojump_clock: MockClock) -> None:
    initial = news(lab.tab())
    assert initial["actions"]["revision"] == 0
    await trio.sleep(2.0)
    await lab.post("do", step={"kill": "node-3"})
    killed = news(lab.tab())["actions"]["revision"]
    await lab.post("back", to=1.0)
    assert news(lab.tab())["actions"]["revision"] == killed  # the kill can still be redone
    await lab.post("settings", overrides={"probe_interval": "2s"}, seed=5)
    assert news(lab.tab())["actions"]["revision"] > killed > 0
    await lab.post("reset")
    state = news(lab.tab())
    assert state["begin"]["settings"] == initial["begin"]["settings"]
    assert state["actions"] == initial["actions"]
    assert state["lines"]["now"] < 0.1


async def test_partitions_are_reported_as_groups(lab: Lab, autojump_clock: MockClock) -> None:
    tab = lab.tab()
    assert news(tab)["partitions"]["groups"] == []
    await lab.post("do", step={"partition": {"side": ["node-2", "node-5"]}})
    assert news(tab)["partitions"]["groups"] == [[0, 2, 3, 5, 6, 7], [1, 4]]
    await lab.post("do", step={"partition": {"side": "node-1", "against": "node-3", "for": "2s"}})
    assert news(tab)["partitions"]["groups"] == [[0], [1, 4], [2], [3, 5, 6, 7]]
    await trio.sleep(3.0)
    assert len(news(tab)["partitions"]["groups"]) == 2
    await lab.post("do", step={"heal": {}})
    assert news(tab)["partitions"]["groups"] == []


async def test_member_name_that_is_not_utf8_is_escaped(lab, autojump_clock):
    tab, host = lab.tab(), lab.session.stage.backend.cluster.host("node-1")
    news(tab)  # A tab gets packets only after its first events.
    # A corrupted packet can announce such a member.
    tags = find_gossip_node(host.core).table[0].meta
    alive = Alive("caf\udce9", 1, bytes([10, 0, 0, 99]), 4648, tags, SERF_VERSIONS)
    host.receive_datagram(encode(alive), Address("10.0.0.2", 4648))
    await trio.sleep(2.0)
    assert (await lab.get("node/node-2"))["table"][-1]["name"] == r"caf\udce9"
    assert any("caf" in text for *_, text in news(tab)["packets"]["packets"])


async def test_node_details_list_suspicions(lab: Lab, autojump_clock: MockClock) -> None:
    await lab.post("do", step={"kill": "node-3"})
    while not (found := await lab.get("node/node-1"))["suspicions"]:
        await lab.session.wait_for_update()
    (suspicion,) = found["suspicions"]
    assert suspicion["name"] == "node-3"
    assert suspicion["accuser"].startswith("node-")
    assert 0 < suspicion["seconds_left"] < 60
    assert [row["name"] for row in found["table"]] == [f"node-{n}" for n in range(1, 9)]
    assert found["table"][2]["status"] == "suspect"
    assert found["log"][-1][1].startswith("suspects node-3, accused by node-")
    assert (await lab.get("node/node-3"))["life"] == "killed"
    answer = await lab.client.get("/api/node/node-9")
    assert answer.status_code == 400


async def test_steps_endpoint_lists_available_actions(lab: Lab, autojump_clock: MockClock) -> None:
    steps = {step["word"]: step for step in (await lab.get("steps"))["steps"]}
    assert "repeat" not in steps
    assert steps["kill"]["lives"] == ["running", "paused"]
    arguments = {one["name"]: one for one in steps["partition"]["arguments"]}
    assert arguments["side"]["kind"] == "nodes"
    assert arguments["for"]["kind"] == "duration"
    arguments = {one["name"]: one for one in steps["loss"]["arguments"]}
    assert (arguments["rate"]["kind"], arguments["rate"]["default"]) == ("share", "10%")
    assert arguments["direction"]["choices"] == ["in", "out", "both"]


async def test_session_can_be_saved(lab: Lab, autojump_clock: MockClock) -> None:
    await lab.post("do", step={"kill": "node-3"})
    await trio.sleep(15.0)
    answer = await lab.client.get("/api/scenario", params={"name": "one crash"})
    scenario = load_text(answer.text)
    assert scenario.name == "one crash"
    assert [step.word for step in scenario.steps] == ["kill"]
    assert "detected" in [check.word for check in scenario.expect]


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({}, 200),
        ({"origin": f"http://{HOST}"}, 200),
        ({"origin": "http://localhost:4700", "host": "localhost:4700"}, 200),
        ({"origin": "http://example.com"}, 403),
        ({"origin": "http://127.0.0.1:8080"}, 403),
        ({"origin": "null"}, 403),
        ({"host": "example.com:4700"}, 403),
        ({"host": "127.0.0.1"}, 403),
        ({"x-lab-token": "guessed"}, 403),
        ({"x-lab-token": ""}, 403),
        ({"content-type": "text/plain"}, 403),
    ],
)
async def test_cross_origin_changes_are_rejected(
    lab: Lab, autojump_clock: MockClock, headers: dict[str, str], status: int
) -> None:
    sent = {"content-type": "application/json", **headers}
    answer = await lab.client.post("/api/pause", content=b'{"paused":true}', headers=sent)
    assert answer.status_code == status, answer.text
    assert lab.session.is_paused == (status == 200)


async def test_invalid_input_returns_an_error_message(lab: Lab, autojump_clock: MockClock) -> None:
    assert "invalid request body" in await lab.refused("pace", pace="quick")
    assert "invalid request body" in await lab.refused("do")
    assert "a mapping" in await lab.refused("do", step="kill")
    assert "must be paused" in await lab.refused("do", step={"resume": "node-1"})
    assert "node-9" in await lab.refused("do", step={"kill": "node-9"})
    assert "unknown lesson 'none'" in await lab.refused("lesson", name="none")
    assert await lab.refused("lesson/continue") == "no lesson is open"
    answer = await lab.client.post("/api/do", json={"step": "x" * 70_000})
    assert answer.json()["error"] == "the body must not exceed 65536 bytes"
    assert (await lab.client.get("/page/nothing.js")).status_code == 404
    assert (await lab.client.get("/page/..%2Fserver.py")).status_code == 404


@pytest.mark.live
async def test_selected_node_has_a_url_until_it_is_killed_or_replaced(lab: Lab) -> None:
    await lab.post("step", seconds=5)
    first, second = [(await lab.get(f"node/node-{number}"))["url"] for number in (1, 2)]
    assert (await lab.get("node/node-1"))["url"] == first
    async with httpx.AsyncClient(trust_env=False, headers={"connection": "close"}) as client:
        members = (await client.get(f"{first}/v1/agent/members")).json()
        assert (members["ServerName"], len(members["Members"])) == ("node-1", 8)
        await lab.post("do", step={"kill": "node-1"})
        assert (await lab.get("node/node-1"))["url"] is None
        with pytest.raises(httpx.ConnectError):
            await client.get(first)
        await lab.post("back", to=4)
        await trio.testing.wait_all_tasks_blocked()
        with pytest.raises(httpx.ConnectError):
            await client.get(second)
        again = (await lab.get("node/node-1"))["url"]
        assert (await client.get(f"{again}/v1/regions")).json() == ["global"]
