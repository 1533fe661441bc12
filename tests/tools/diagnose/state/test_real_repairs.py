"""The printed repairs and `--safe-to-stop` on real programs.

`python -m reproduce.repairs` runs all states, and `test_saved_states.py` their saved answers.
`python -m reproduce.repairs.mistakes` runs any number of seeds. Its simulated operator is tested
here too, without real programs.
"""

import pytest

from reproduce.repairs.checkout import run_in_sandbox
from reproduce.repairs.mistakes.following import choose_repair
from reproduce.repairs.mistakes.inventory import Inventory, Machine
from reproduce.repairs.mistakes.manual_steps import AddServers, OpenPorts, Resume, interpret
from reproduce.repairs.mistakes.outcomes import Loss, Outcome, Result, have_passed
from reproduce.repairs.mistakes.premises import is_true
from reproduce.repairs.mistakes.trial import try_seed
from reproduce.repairs.rollout import gate_with_followers_apart, roll
from reproduce.repairs.states import STATES
from reproduce.repairs.trial import try_state
from reproduce.testbed import PROGRAMS

IN_CI = (
    "consul-quorum-lost",
    "consul-two-clusters",
    "nomad-new-addresses",
    "dskit-killed-instances",
    "alertmanager-web-port-as-peer",
)
SEEDS_IN_CI = {"consul": 33, "nomad": 10}


def on_testbed(test):
    return pytest.mark.live(pytest.mark.long(pytest.mark.needs("namespaces", "nft")(test)))


def with_program(name):
    return pytest.param(name, marks=pytest.mark.needs(PROGRAMS[STATES[name].product]))


@on_testbed
@pytest.mark.parametrize("name", [with_program(name) for name in IN_CI])
def test_printed_steps_repair_the_cluster_and_keep_its_data(name):
    result = run_in_sandbox(try_state, name)
    assert result["problem"] == "", result["text"]
    assert result["executed"]


@on_testbed
@pytest.mark.needs("nomad")
def test_token_reaches_members_whose_certificates_verify():
    result = run_in_sandbox(try_state, "nomad-healthy-with-tls")
    assert (result["state"]["unread"], result["findings"]) == ([], [])
    assert len(result["state"]["nodes"]) == 3


@on_testbed
@pytest.mark.parametrize(
    ("product", "is_raft_only"),
    [
        pytest.param("consul", False, marks=pytest.mark.needs("consul", "nc")),
        pytest.param("consul", True, marks=pytest.mark.needs("consul", "nc")),
        pytest.param("nomad", True, marks=pytest.mark.needs("nomad")),
    ],
)
def test_leader_is_not_safe_to_stop_while_its_followers_are_apart(product, is_raft_only):
    statuses = run_in_sandbox(gate_with_followers_apart, product, is_raft_only)
    assert statuses == {"leader": 1, "without link check": 1, "follower": 0, "reconnected": 0}


@on_testbed
@pytest.mark.parametrize(
    "product",
    [
        pytest.param("consul", marks=pytest.mark.needs("consul", "nc")),
        pytest.param("nomad", marks=pytest.mark.needs("nomad")),
    ],
)
def test_gated_rolling_restart_keeps_its_quorum_and_gets_no_needless_repair(product):
    result = run_in_sandbox(roll, product, False)
    assert (result["before"], result["during"]) == ([0, 0, 0], [1, 1, 1])
    assert len(result["written"]) == 4
    # If Autopilot removes a server while it is down, no API shows for how long it has been gone.
    causes = {finding["cause"] for finding in result["findings"] if finding["repairs"]}
    assert causes <= {"too-few-voters"}


@on_testbed
@pytest.mark.parametrize(
    "product", [pytest.param(name, marks=pytest.mark.needs(name)) for name in SEEDS_IN_CI]
)
def test_printed_steps_repair_random_mistakes_without_silent_data_loss(product, tmp_path):
    result = try_seed(product, SEEDS_IN_CI[product], keep=tmp_path)
    assert result.is_repaired, f"{result.describe()}; see {tmp_path}"
    assert Loss.WITHOUT_WARNING not in result.losses


@pytest.fixture
def inventory():
    machines = [
        Machine("n1", "192.0.2.1", is_running=True, has_original_data=True, blocked_ports={4647}),
        Machine("n2", "192.0.2.12", old_addresses=["192.0.2.2"], has_original_data=True),
        Machine("n3", "192.0.2.3", is_destroyed=True),
        Machine("n4", "192.0.2.4", is_running=True, is_paused=True, blocked_ports={4648}),
        Machine("n5", "192.0.2.5", is_running=True, was_wiped=True),
        Machine("n6", "192.0.2.6", was_wiped=True, has_original_data=True),
    ]
    return Inventory(4647, 4648, {machine.name: machine for machine in machines})


@pytest.mark.parametrize(
    ("kind", "nodes", "expected"),
    [
        ("stopped", "n2.global 192.0.2.6", True),
        ("stopped", "n2 n3", False),
        ("stopped", "n4", False),
        ("stopped", "192.0.2.99", False),
        ("gone", "n3 192.0.2.2 192.0.2.99 n5", True),
        ("gone", "n3 n2", False),
        ("gone", "n6", False),
        ("paused", "n4", True),
        ("paused", "n4 n2", False),
        ("raft-port", "n4 n1", True),
        ("raft-port", "n4", False),
        ("gossip-port", "n4 n1", True),
        ("not-joined", "n1 n5", True),
        ("not-joined", "n1 n4", False),
        ("keep-data", "n5 n1", True),
        ("keep-data", "n5", False),
        ("new-cluster", "n5", False),
        ("disk", "n1", False),
    ],
)
def test_operator_checks_a_premise_against_the_machines(inventory, kind, nodes, expected):
    assert is_true(inventory, kind, nodes.split()) is expected


@pytest.mark.parametrize(
    ("node", "text", "expected"),
    [
        ("n1", "Allow TCP port 4647 of 192.0.2.12.", OpenPorts(("n1", "n2"), (4647,))),
        ("n4.global", "Open TCP and UDP port 4648.", OpenPorts(("n4",), (4648,))),
        ("n4", "Resume the process.", Resume(("n4",))),
        ("n1", "Start 2 more servers, joined to 192.0.2.1.", AddServers(2, ("n1",))),
        ("n1", "Block port 4648 between the clusters.", None),
        ("n1", "Free some disk space.", None),
    ],
)
def test_operator_interprets_only_known_manual_steps(inventory, node, text, expected):
    assert interpret(inventory, {"node": node, "action": "manual", "content": text}) == expected


def test_operator_chooses_the_first_repair_with_true_premises_and_possible_steps(inventory):
    start = {"node": "n2", "action": "start"}
    impossible = {"node": "n2", "action": "manual", "content": "Replace the disk."}
    stopped, gone = ({"kind": kind, "nodes": ["n2"]} for kind in ("stopped", "gone"))
    unusable = [
        {"premises": [stopped, gone], "steps": [start]},
        {"premises": [stopped], "steps": [start, impossible]},
        {"premises": [], "steps": []},
    ]
    usable = [{"premises": [stopped], "steps": [start]}, {"premises": [], "steps": [start]}]
    assert choose_repair(inventory, [{"repairs": unusable}]) is None
    assert choose_repair(inventory, [{"repairs": unusable}, {"repairs": usable}]) is usable[0]


@pytest.mark.parametrize(
    ("outcome", "losses", "passes"),
    [
        (Outcome.REPAIRED_MANUALLY, {Loss.WITH_WARNING: ["key"]}, True),
        (Outcome.NOTHING_RUNS, {Loss.BY_MISTAKES: ["key"]}, True),
        (Outcome.REPAIRED, {Loss.WITHOUT_WARNING: ["key"]}, False),
        (Outcome.HEALED, {}, False),
        (Outcome.CALLED_HEALTHY, {}, False),
        (Outcome.ERROR, {}, False),
    ],
)
def test_seeds_pass_only_if_repaired_without_silent_data_loss(outcome, losses, passes):
    results = [Result("consul", 1, Outcome.REPAIRED), Result("nomad", 2, outcome, losses=losses)]
    assert have_passed(results) is passes
