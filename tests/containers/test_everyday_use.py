"""The shipped Compose cluster keeps its voters and its data through ordinary commands.

`COMPOSE_SEEDS` lists the seeds of the random sequences. If `RESTART_ENGINE` is a command that
restarts the Docker engine and waits for it, the sequences use that too.
"""

import os
import random
import re

import pytest

from tests.containers.containers_support import ROOT
from tests.containers.shipped_cluster import PROFILES, call, shipped_cluster
from tests.released import SEVENTH

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]

SEEDS = [int(seed) for seed in os.environ.get("COMPOSE_SEEDS", "2").split()]
ROUNDS = 3
COMMANDS = [
    # With nothing left running, Compose removes the network that the stopped containers need.
    'docker compose down {services}; [ -n "$(docker compose ps -q)" ] || docker compose down',
    "docker compose stop {services}",
    "docker compose kill {services}",
    "docker compose restart {services}",
    "docker compose up -d --force-recreate {services}",
    # Docker assigns the lowest free address, so starting them one by one swaps addresses.
    "docker compose stop {shuffled}; for name in {shuffled}; do docker compose up -d $name; done",
    # To Compose, a rebuilt image is one with a new ID.
    'echo FROM $SWIMNOMAD_IMAGE | docker build -q --label build=$RANDOM -t "$SWIMNOMAD_IMAGE" -;'
    " docker compose up -d {services}",
]


def random_command(rng, services):
    restarts = ['eval "$RESTART_ENGINE"'] if os.environ.get("RESTART_ENGINE") else []
    is_for_all = rng.random() < 0.4
    count = len(services) if is_for_all else rng.randint(1, len(services) - 1)
    shuffled = " ".join(rng.sample(services, count))
    command = rng.choice(COMMANDS + restarts)
    return command.format(services="" if is_for_all else shuffled, shuffled=shuffled)


@pytest.mark.parametrize("seed", SEEDS)
def test_random_commands_lose_no_voter_and_no_write(tmp_path, seed):
    rng = random.Random(seed)
    with shipped_cluster(tmp_path, list(PROFILES)[seed % len(PROFILES)]) as cluster:
        cluster.up()
        for _ in range(ROUNDS):
            cluster.write()
            for _ in range(rng.randint(1, 2)):
                cluster.shell(random_command(rng, cluster.services))
            cluster.up()


def test_released_volumes_open_whole_and_survive_the_loss_of_s1(tmp_path):
    def assert_has_released_data():
        for server in cluster.regions["global"]:
            policies = call(server, "acl/policies?stale")
            assert [one["Name"] for one in policies] == ["before-1", "before-2", "before-3"]
            assert sorted(node["Name"] for node in call(server, "nodes?stale")) == ["c1", "c2"]

    with shipped_cluster(tmp_path) as cluster:
        mounts = " ".join(f"-v {cluster.name}_{name}:/down/{name}" for name in cluster.services)
        cluster.shell(
            f"docker compose create; docker run --rm -i --network none --user 0 {mounts}"
            f" --entrypoint tar swimnomad -xzC / down <'{SEVENTH}/compose-volumes.tar.gz'"
        )
        cluster.up()
        assert_has_released_data()

        # s1 first meets two other servers without data, which would be enough to bootstrap.
        cluster.shell(f"docker compose down; docker volume rm {cluster.name}_s1")
        cluster.shell("docker compose up -d --no-deps --scale server=2 s1 server")
        cluster.shell(
            "until [ $(docker compose logs | grep 'join failed' | cut -d'|' -f1 | sort -u | wc -l)"
            " = 3 ]; do [ $SECONDS -lt 120 ]; done"
        )
        cluster.up(replicas=2)
        assert_has_released_data()


def test_commands_of_the_manual_succeed(tmp_path):
    page = (ROOT / "docs" / "how-to" / "containers.md").read_text()
    script = "".join(re.findall(r"^```sh\n(.*?)^```", page, re.M | re.S))
    with shipped_cluster(tmp_path) as cluster:
        output = cluster.shell(script)
    assert "Ran 9 servers and 5 clients" in output
    assert output.count("PASS") == 3
    assert '"Name":"readers"' in output.splitlines()[-1]
