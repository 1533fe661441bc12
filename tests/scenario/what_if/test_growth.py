"""Memory and function calls grow linearly with the size of the input."""

import cProfile
import tracemalloc

import pytest

from swimnomad.cli import main
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario


@pytest.mark.long
@pytest.mark.parametrize("fault", ["partition: {side", "loss: {rate: 5%, target"])
def test_memory_is_linear_in_nomad_clients(fault):
    def peak(clients):
        scenario = load_text(
            f"cluster: {{product: nomad, nodes: 3, clients: {clients}}}\n"
            f"steps: [{{{fault}: random 50% of clients, for: 1s}}}}]\nduration: 1s"
        )
        tracemalloc.start()
        try:
            run_scenario(scenario, options=NO_JOURNAL)
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    peak(2)  # The first run imports modules.
    assert peak(600) < 6 * 1.2 * peak(100)


def write_compose_project(directory, size):
    lines = ["services:"]
    for number in range(size):
        (directory / f"n{number}.hcl").write_text(f'node_name = "n{number}"\nserver = true\n')
        volume = f"./n{number}.hcl:/consul/config/a.hcl"
        lines += [f"  s{number}:", "    image: hashicorp/consul", f"    volumes: ['{volume}']"]
    (directory / "compose.yaml").write_text("\n".join(lines))


def write_member_table(directory, size):
    rows = [f"n{n}  10.0.0.{n + 1}:8301  alive  client  1.16.0  2  dc1" for n in range(size)]
    heading = "Node  Address  Status  Type  Build  Protocol  DC"
    (directory / "members.txt").write_text("\n".join([heading, *rows]))


@pytest.mark.parametrize("write", [write_compose_project, write_member_table])
def test_diagnose_makes_a_linear_number_of_calls(write, tmp_path):
    def calls(size):
        directory = tmp_path / str(size)
        directory.mkdir()
        write(directory, size)
        with cProfile.Profile() as profile:
            assert main(["diagnose", *map(str, directory.iterdir())]) == 0
        return sum(entry.callcount for entry in profile.getstats())

    calls(3)  # The first run imports modules.
    assert calls(200) < 12 * calls(20)
