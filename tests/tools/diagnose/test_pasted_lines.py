"""Diagnosis rules applied to a few lines from one unidentified node."""

import pytest

from swimnomad.tools.diagnose.analysis import analyse
from swimnomad.tools.diagnose.reading.reader import read_texts

WRITER = "pasted"


def findings_of(lines):
    """Analyse `(second, message)` pairs."""
    text = "\n".join(
        f"2024/03/01 10:{second // 60:02}:{second % 60:02} [WARN] {message}"
        for second, message in lines
    )
    return analyse(read_texts({f"{WRITER}.txt": text}))


def suspect(node):
    return f"memberlist: Suspect {node} has failed, no acks received"


def tcp_only(node):
    return f"memberlist: Was able to reach {node} via TCP but not UDP, network may be misconfigured"


def refuted(accuser):
    return f"memberlist: Refuting a suspect message (from: {accuser})"


def marked(node, confirmations):
    return (
        f"memberlist: Marking {node} as failed, suspect timeout reached"
        f" ({confirmations} peer confirmations)"
    )


def member(event, node, host="10.1.0.9"):
    return f"serf: EventMember{event}: {node} {host}"


def conflict(state):
    return (
        "memberlist: Conflicting address for db. Mine: 10.1.0.9:8301 Theirs: 10.1.0.4:8301"
        f" Old state: {state}"
    )


def undecryptable(host):
    return (
        f"memberlist: failed to receive: No installed keys could decrypt the message from={host}:4"
    )


def unexpected(node, host):
    return f"memberlist: Got ping for unexpected node '{node}' from={host}:7946"


def every(seconds, *messages):
    return [(seconds * number, message) for number, message in enumerate(messages)]


def flaps(node, host, count=3):
    cycle = [(0, member("Join", node, host)), (2, suspect(node)), (7, member("Failed", node, host))]
    return [(30 * number + second, text) for number in range(count) for second, text in cycle]


CASES = {
    "names one peer": (every(7, *[tcp_only("db")] * 8), "udp-blocked", "db"),
    "names every peer": (every(1, *map(tcp_only, "abcdbadc")), "udp-blocked", WRITER),
    "accuses every peer": (
        [*every(8, *map(suspect, "abcd")), (25, marked("a", 0)), (33, marked("b", 0))],
        "inbound-blocked",
        WRITER,
    ),
    "is accused by many": (every(200, *map(refuted, "abcdb")), "pause", WRITER),
    "sees a confirmed failure": (
        [(0, suspect("db")), (4, marked("db", 2)), (4, member("Failed", "db"))],
        "crash",
        "db",
    ),
    "sees only flaps": (
        [
            (90 * number + second, member(event, "db"))
            for number in range(4)
            for second, event in ((0, "Failed"), (6, "Join"))
        ],
        "pause",
        "db",
    ),
    "sees an unspecified address": (flaps("db", "0.0.0.0"), "bad-advertise-address", "db"),
    "sees a bridge address": (flaps("db", "172.17.0.2"), "bad-advertise-address", "db"),
    "pings itself": (every(5, *[unexpected("db", "127.0.0.1")] * 3), "bad-advertise-address", "db"),
    "sees a live name twice": (every(1, conflict(0), conflict(0)), "name-conflict", "db"),
    "sees a dead name twice": (every(1, conflict(2), conflict(2)), "address-change", "db"),
    "cannot decrypt one peer": (
        every(9, *[undecryptable("10.1.0.7")] * 3),
        "wrong-key",
        "10.1.0.7",
    ),
    "cannot decrypt any peer": (
        every(9, *(undecryptable(f"10.1.0.{number}") for number in (5, 6, 7))),
        "wrong-key",
        WRITER,
    ),
    "is pinged for a stranger": (
        every(2, unexpected("x", "10.2.0.1"), unexpected("x", "10.2.0.2")),
        "foreign-cluster",
        WRITER,
    ),
    "loses several peers at once": (
        [
            *every(1, *map(suspect, "abc")),
            *((5, marked(node, 2)) for node in "abc"),
            *((5, member("Failed", node, f"10.1.0.{ord(node)}")) for node in "abc"),
        ],
        "partition",
        None,
    ),
}


@pytest.mark.parametrize(("lines", "cause", "node"), CASES.values(), ids=CASES)
def test_most_likely_cause_comes_first_with_a_diagnostic_step(lines, cause, node):
    (finding,) = findings_of(lines)
    assert finding.cause == cause
    assert node is None or finding.nodes == (node,)
    assert finding.confidence == "high" or cause in finding.decide


@pytest.mark.parametrize("more", [[], [(9, marked("db", 0)), (9, member("Failed", "db"))]])
def test_unconfirmed_failure_implicates_neither_side(more):
    assert findings_of([(0, suspect("db")), *more]) == []


def test_refutations_of_one_accuser_implicate_neither_side():
    assert findings_of(every(40, *[refuted("db")] * 5)) == []


def test_mutual_suspicion_is_not_evidence_of_a_pause():
    unanswered = "memberlist: Failed fallback ping: read tcp 10.1.0.1:4->10.1.0.9:7946: i/o timeout"
    lines = [(second, text) for second in (3, 6, 9) for text in (unanswered, suspect("db"))]
    (finding,) = findings_of([*lines, (12, refuted("db"))])
    assert finding.confidence == "low"
    assert "do not show whether" in finding.summary


def test_one_broken_raft_connection_gives_no_finding():
    assert findings_of([(0, "raft: Failed to AppendEntries to 10.1.0.9:4647: EOF")]) == []


@pytest.mark.parametrize(
    "lines",
    [
        [(0, member("Join", "db")), (9, "serf: EventMemberUpdate: db")],
        [(0, member("Leave", "db")), (1, suspect("db")), (20, member("Join", "db", "10.1.0.4"))],
        [(0, member("Failed", "db")), (0, member("Leave (forced)", "db"))],
        [(0, "memberlist: Failed ping: db (timeout reached)")],
    ],
)
def test_routine_lines_give_no_finding(lines):
    assert findings_of(lines) == []


def test_a_forced_leave_does_not_hide_the_failure():
    (finding,) = findings_of(
        [(0, marked("db", 2)), (0, member("Failed", "db")), (5, member("Leave", "db"))]
    )
    assert (finding.cause, finding.nodes) == ("crash", ("db",))


def test_a_local_test_cluster_may_use_loopback_addresses():
    joins = [(0, member("Join", node, "127.0.0.1")) for node in "abc"]
    (finding,) = findings_of(
        [*joins, (9, suspect("c")), (13, marked("c", 1)), (13, member("Failed", "c", "127.0.0.1"))]
    )
    assert finding.cause == "crash"


def test_no_times_are_reported_without_timestamps():
    (finding,) = analyse(read_texts({"-": "\n".join([tcp_only("db")] * 5)}))
    assert (finding.cause, finding.start, finding.end) == ("udp-blocked", None, None)
    assert "for about" not in finding.summary


def test_braces_in_node_names_are_not_interpreted():
    (finding,) = findings_of(every(7, *[tcp_only("{port}")] * 3))
    assert "`tcpdump -n udp` on {port} and" in finding.decide


@pytest.mark.parametrize(
    ("result", "has_joined"), [("0 Err: 1 error", False), ("1 Err: <nil>", True)]
)
def test_join_that_reached_no_node_is_not_a_success(result, has_joined):
    refused = "Failed to join 10.1.0.9: dial tcp 10.1.0.9:8301: connection refused"
    (finding,) = findings_of(every(30, refused, f"agent: (LAN) joined: {result}"))
    assert ("did so later" in finding.summary) == has_joined


def test_only_writer_is_not_blamed_for_peers_with_bridge_addresses():
    later = [(second + 10, text) for second, text in flaps("b", "172.17.0.3")]
    (finding,) = findings_of(sorted(flaps("a", "172.17.0.2") + later))
    assert (finding.cause, finding.nodes) == ("bad-advertise-address", ("a", "b"))
    assert finding.confidence == "low"
    assert [one.nodes for one in finding.alternatives] == [(WRITER,)]
    assert finding.advice == ()
