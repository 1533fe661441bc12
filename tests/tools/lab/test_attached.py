"""The lab on a cluster that other runs and commands use too."""

import json
import re
import signal
from contextlib import contextmanager
from functools import partial

import httpx
import pytest
import trio

from swimnomad import Cluster
from swimnomad.clusters.cluster import open_cluster
from swimnomad.clusters.ledger import ClusterInUse
from swimnomad.clusters.places.place import AttachOptions
from tests.cli.test_attach_local import cluster_at, cluster_status, run, start  # noqa: F401
from tests.containers.containers_support import wait_for
from tests.interop.browser import open_tab
from tests.tools.lab.page_support import SCREEN, LabTab, select

# ruff: noqa: F811 - the fixture `cluster_at`
pytestmark = [pytest.mark.live, pytest.mark.real_clock, pytest.mark.long]


class Lab:
    """A lab in another process, as its page sees it."""

    def __init__(self, process, url, client):
        self.process, self.url, self.client = process, url, client

    def do(self, **step):
        return self.client.post("/api/do", json={"step": step}).json()

    def events(self):
        """Return what a new tab receives first, by type."""
        events = {}
        with self.client.stream("GET", "/api/events") as reply:
            for line in filter(None, reply.iter_lines()):
                event = json.loads(line.removeprefix("data: "))
                events[event["type"]] = event
                if event["type"] == "actions":
                    break
        return events

    def steps(self):
        return [line[4] for line in self.events()["lines"]["lines"] if line[1] == "step"]

    def shows(self, text):
        wait_for(text, lambda: f"{text} (external)" in self.steps())

    def shows_cuts(self, *texts):
        def cuts():
            return tuple(cut["text"] for cut in self.events()["partitions"]["cuts"])

        wait_for(f"the cuts {texts}", lambda: cuts() == texts)


@contextmanager
def attached_lab(*words, target="local"):
    with start("lab", *words, f"--attach={target}", "--no-open", "--port=0") as process:
        try:
            url = next(
                found[0] for line in process.stdout if (found := re.search("http://.+", line))
            )
            root, token = url.split("/?token=")
            headers = {"x-lab-token": token}
            with httpx.Client(base_url=root, headers=headers, trust_env=False, timeout=60) as http:
                lab = Lab(process, url, http)
                wait_for("the lab", lambda: lab.events()["summary"]["notes"])
                yield lab
        finally:
            process.send_signal(signal.SIGINT)
            output = process.communicate(timeout=180)[0]
    assert process.returncode in (0, -signal.SIGKILL), output
    assert "Traceback" not in output


def is_free(target="local"):
    try:
        with open_cluster(AttachOptions(target), "change", lambda: None):
            return True
    except ClusterInUse:
        return False


def states():
    return [node["state"] for node in cluster_status()["nodes"]]


@pytest.mark.parametrize(("on", "base"), [("live", "127.62.110.1"), ("sim", "127.62.111.1")])
def test_lab_shows_the_faults_of_a_script_that_starts_later(cluster_at, on, base):
    with cluster_at(base, "-n", "3", "--on", on), attached_lab() as lab:
        with Cluster(attach="local") as script:
            script.restart("s2")
            lab.shows("restart s2")
            script.kill("s3")
            lab.shows("kill s3")
            refusal = lab.do(pause="s1")["error"]
            assert "can only watch for now, because another run is active" in refusal
            script.restart("s3")
            lab.shows("restart s3")
            script.partition("s1", against="s2", one_way=True)
            lab.shows_cuts("cut from s1 to s2")
            assert "without faults" not in " ".join(lab.events()["summary"]["notes"])
        lab.shows_cuts()
        assert lab.do(kill="s3") == {"text": "kill s3"}


@pytest.mark.parametrize(("on", "base"), [("live", "127.62.112.1"), ("sim", "127.62.113.1")])
def test_lab_shows_earlier_faults_and_leaves_them_in_place(cluster_at, on, base):
    with cluster_at(base, "-n", "4", "--on", on), Cluster(attach="local") as script:
        script.kill("s1")
        script.pause("s2")
        script.partition("s3", against="s4")
        with attached_lab() as lab:
            lab.shows("kill s1")
            lab.shows("pause s2")
            lab.shows_cuts("cut between s3 and s4")
            script.resume("s2")
            lab.shows("resume s2")
            faults = cluster_status()["faults"]
        assert cluster_status()["faults"] == faults == ["partition s3 from s4", "kill s1"]
        assert states() == ["stopped", "running", "running", "running"]


def test_lab_blocks_others_only_while_it_has_faults(cluster_at):
    with cluster_at("127.62.114.1", "-n", "3", "--on", "sim"):
        with attached_lab() as lab:
            assert lab.do(pause="s2") == {"text": "pause s2"}
            assert "another run is active" in run("cluster", "kill", "s3", status=1)
            assert lab.do(resume="s2") == {"text": "resume s2"}
            wait_for("the lab to release the cluster", is_free)
            run("cluster", "kill", "s3")
            lab.shows("kill s3")
            assert "has active faults (kill s3); run `swimnomad" in lab.do(pause="s1")["error"]
        assert states() == ["running", "running", "stopped"]


def test_lab_releases_the_cluster_after_its_scenario(cluster_at, tmp_path):
    (tmp_path / "s.yaml").write_text("steps: [{at: 1s, partition: {side: s1, for: 1s}}]")
    with cluster_at("127.62.115.1", "-n", "3", "--on", "sim"):
        with attached_lab(tmp_path / "s.yaml") as lab:
            wait_for("the lab to release the cluster", is_free)
            assert lab.steps() == ["partition s1 from the other nodes for 1 s"]
            assert lab.do(kill="s2") == {"text": "kill s2"}
        assert states() == ["running"] * 3


def test_cleaner_undoes_only_the_faults_of_a_killed_lab(cluster_at):
    with cluster_at("127.62.116.1", "-n", "3", "--on", "sim"):
        with attached_lab() as lab:
            lab.do(pause="s2")
            lab.process.kill()
        assert states() == ["running"] * 3  # The cleaner shares the lab's output, which has ended.
        with attached_lab() as lab:
            run("cluster", "pause", "s2")
            lab.shows("pause s2")
            lab.process.kill()
        assert states() == ["running", "paused", "running"]


@pytest.mark.parametrize(("on", "base"), [("live", "127.62.117.1"), ("sim", "127.62.118.1")])
def test_lab_follows_a_node_that_a_script_adds_and_removes(cluster_at, on, base):
    with cluster_at(base, "-n", "3", "--on", on), attached_lab() as lab:
        with Cluster(attach="local") as script:
            script.start("s4")
            wait_for("s4", lambda: lab.client.get("/api/node/s4").is_success)
        wait_for("the end of s4", lambda: any("s4 (external)" in one for one in lab.steps()))
        assert lab.do(pause="s2") == {"text": "pause s2"}
        assert lab.do(resume="s2") == {"text": "resume s2"}


@pytest.mark.needs("chromium")
def test_page_shows_another_run_and_refuses_a_fault(cluster_at, tmp_path):
    async def look(url, script):
        with trio.fail_after(120):
            async with open_tab(url, tmp_path / "browser") as tab:
                page = LabTab(tab)
                await page.resize(*SCREEN)
                await page.shows_node("s5", "running")
                await trio.to_thread.run_sync(script.kill, "s5")
                await page.shows_node("s5", "killed")
                await page.reads("#timeline", "kill s5")
                cut = partial(script.partition, "s1", against="s2", one_way=True)
                await trio.to_thread.run_sync(cut)
                await page.reads("#cuts", "cut from s1 to s2")
                await page.reads("#log", "partition s1 from s2 (one way) (external)")
                await page.click_node("s3")
                await page.click_button("Kill")
                await page.reads("#notice", "another run is active")
                await trio.to_thread.run_sync(script.heal)
                await tab.until(f"!{select('#stage .cut')}")

    with (
        cluster_at("127.62.119.1", "-n", "5", "--on", "sim"),
        attached_lab() as lab,
        Cluster(attach="local") as script,
    ):
        trio.run(look, lab.url, script)
