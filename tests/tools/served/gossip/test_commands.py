"""Outside members in `cluster`, `run --attach`, `probe`, `diagnose` and the lab."""

import json
import os
import re
import signal
import socket

import httpx
import pytest

import swimnomad
from tests.cli.test_attach_local import cluster_at, cluster_status, run, start  # noqa: F401
from tests.containers.containers_support import wait_for
from tests.tools.served.gossip.wire import KEY, push_pull, record

# ruff: noqa: F811 - the fixture `cluster_at`
pytestmark = [pytest.mark.live, pytest.mark.real_clock, pytest.mark.long]
SERF = ("--on=sim", "--product=serf")


def lab_table(node):
    with start("lab", "--attach=local", "--no-open", "--port=0") as lab:
        try:
            url = next(found for line in lab.stdout if (found := re.search("http://.+", line)))
            root, token = url[0].split("/?token=")
            with httpx.Client(
                base_url=root, headers={"x-lab-token": token}, trust_env=False, timeout=60
            ) as client:
                wait_for("the lab", lambda: client.get(f"/api/node/{node}").is_success)
                return [row["name"] for row in client.get(f"/api/node/{node}").json()["table"]]
        finally:
            lab.send_signal(signal.SIGINT)
            lab.communicate(timeout=120)


def test_commands_show_and_partition_an_outside_member(cluster_at, tmp_path):
    (tmp_path / "key").write_text(f"{KEY}\r\n", encoding="utf-8-sig")
    (tmp_path / "block.yaml").write_text(
        "steps: [block: {target: s2, peers: s4, transport: udp}]\nduration: 1s"
    )
    flags = f"--key-file={tmp_path / 'key'}", "--label=blue", "--tag=role=web"

    def seen():
        return cluster_status()["outside"]["members"][0]["seen"]

    # It shares the address of s1.
    with swimnomad.join(name="mine", bind="127.149.1.1:7946", keys=[KEY], label="blue") as member:
        with cluster_at("127.149.1.1", *SERF, *flags, "--join=127.149.1.1"):
            wait_for("the join", lambda: seen() == {"alive": 5})
            assert len(member.members(tags={"role": "web"})) == 5
            assert "mine (outside)" in lab_table("s1")
            output = run("run", tmp_path / "block.yaml", "--attach=local", "--keep-faults")
            assert "Outside member mine at 127.149.1.1:7946 is alive on 5 nodes" in output
            assert re.search("s2 and s4|s4 and s2", run("probe", "--attach=local", status=1))
            run("cluster", "partition", "mine")
            wait_for("the partition", lambda: seen() == {"failed": 5}, interval=2)
            assert run("cluster", "kill", "random 40%").count("Killed") == 2
        wait_for("the leave", lambda: len(member.members(status="left")) == 3)


def test_lag_is_reported_first(cluster_at):
    first = "127.149.2.1", 4648
    with cluster_at(first[0], *SERF):
        push_pull(first, record("real", "127.149.2.200"))
        pid = cluster_status()["nodes"][0]["pid"]
        os.kill(pid, signal.SIGSTOP)
        with pytest.raises(TimeoutError):
            push_pull(first, timeout=1)
        os.kill(pid, signal.SIGCONT)
        wait_for("the lag", lambda: cluster_status()["outside"]["longest_delay_s"] > 1)
        assert run("cluster", "status").startswith("WARNING: The simulator missed the probe")


def test_ports_are_closed_at_another_speed(cluster_at):
    assert "--speed 1" in run("cluster", "up", *SERF, "--speed=2", "--join=127.149.3.9", status=2)
    with cluster_at("127.149.3.1", *SERF, "--speed=2"):
        assert "The gossip ports are closed" in run("cluster", "status")
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.149.3.1", 4648))


@pytest.mark.parametrize(("product", "base"), [("serf", "127.149.4.1"), ("consul", "127.149.5.1")])
def test_diagnose_expects_no_server(cluster_at, product, base):
    with cluster_at(base, "--on=sim", f"--product={product}"):
        assert run("diagnose", "--attach=local").startswith("Healthy")


def test_outside_member_may_have_a_name_that_is_not_utf8(cluster_at, tmp_path, caplog):
    def names(document):
        return [member["name"] for member in document["outside"]["members"]]

    (tmp_path / "idle.yaml").write_text("duration: 1s")
    with (
        swimnomad.join(name="caf\udce9", bind="127.149.7.1:7946"),
        cluster_at("127.149.7.1", *SERF, "--join=127.149.7.1"),
    ):
        wait_for("the join", lambda: names(cluster_status()) == [r"caf\udce9"])
        run("run", tmp_path / "idle.yaml", "--attach=local", "--json", tmp_path / "result.json")
    assert names(json.loads((tmp_path / "result.json").read_text())) == [r"caf\udce9"]
    assert not [line for line in caplog.records if line.levelname == "ERROR"]
