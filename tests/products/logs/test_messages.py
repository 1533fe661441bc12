"""Log messages of memberlist, Serf and the products."""

import msgspec
import pytest
import re2

from swimnomad.products.logs.lines import parse_line
from swimnomad.products.logs.messages import LogMessage, MessageKind, host_of, keyword_pattern

B, C = "10.0.0.2:7946", "10.0.0.3:7946"
READ = f"read tcp 10.0.0.1:5000->{B}: i/o timeout"
DIAL = f"dial tcp {B}: connect: connection refused"
KEYWORDS = re2.compile(keyword_pattern())
KEYS = "No installed keys could decrypt the message"


def message(kind, subject="", **fields):
    return LogMessage(MessageKind(kind), subject, **fields)


MEMBERLIST = {
    "Suspect b c has failed, no acks received": message("suspect", "b c"),
    "Marking b as failed, suspect timeout reached": message("marked-failed", "b"),
    "Marking b as failed, suspect timeout reached (0 peer confirmations)": message(
        "marked-failed", "b", confirmations=0
    ),
    "Refuting a suspect message": message("refuted", detail="suspect"),
    "Refuting a dead message (from: b)": message("refuted", other="b", detail="dead"),
    f"Refuting an alive message for 'b' ({B}) meta:([1] VS [2])": message(
        "refuted", "b", address=B, detail="alive"
    ),
    "Failed ping: b (timeout reached)": message("ping-timeout", "b"),
    "Failed UDP ping: b (timeout reached)": message("ping-timeout", "b"),
    "Was able to reach b via TCP but not UDP, network may be": message("tcp-only", "b"),
    "Was able to connect to b but other probes failed, network": message("tcp-only", "b"),
    "Was able to connect to b over TCP but UDP probes failed": message("tcp-only", "b"),
    f"Failed fallback ping: {READ}": message("fallback-failed", address=B, detail=READ),
    f"Failed TCP fallback ping: {DIAL}": message("fallback-failed", address=B, detail=DIAL),
    "Failed fallback TCP ping: EOF": message("fallback-failed", detail="EOF"),
    f"Initiating push/pull sync with: {B}": message("push-pull", address=B),
    f"Initiating push/pull sync with: b {B}": message("push-pull", "b", address=B),
    f"Push/Pull with b failed: {DIAL}": message("push-pull-failed", "b", address=B, detail=DIAL),
    f"Push/Pull with b failed: {KEYS}": message("wrong-key", "b", detail=KEYS),
    f"Decrypt packet failed: {KEYS} from={B}": message(
        "wrong-key", address=B, detail=f"{KEYS} from={B}"
    ),
    f"Failed to send gossip to {B}: no route": message("send-failed", address=B, detail="no route"),
    f"Conflicting address for b.dc1. Mine: {B} Theirs: {C} Old state: 2": message(
        "address-conflict", "b.dc1", address=B, other_address=C, detail="dead"
    ),
    f"Conflicting address for b. Mine: {B} Theirs: [10 0 0 3]:7946": message(
        "address-conflict", "b", address=B, other_address=C
    ),
    f"Updating address for left or failed node b from {B} to {C}": message(
        "address-updated", "b", address=B, other_address=C
    ),
    "Got ping for unexpected node 'b' from=[::1]:7946": message(
        "unexpected-ping", "b", address="[::1]:7946"
    ),
    f'discarding stream with unacceptable label "x": from={B}': message(
        "wrong-label", address=B, detail="x"
    ),
    "Failed push/pull merge: Member 'b' part of wrong datacenter 'eu'": message(
        "merge-refused", "b", detail="Member 'b' part of wrong datacenter 'eu'"
    ),
    f"dropped input from {B}: label b'x' is not ours": message(
        "wrong-label", address=B, detail="x"
    ),
    f"handler queue full, dropping message (3) from={B}": message("queue-full"),
    "Using dynamic bind port 1": message("other", detail="Using dynamic bind port 1"),
}
OTHERS = {
    "[INFO] serf: EventMemberJoin: b fd00::2": message("joined", "b", address="fd00::2"),
    "[INFO] serf: EventMemberLeave (forced): b 10.0.0.2": message(
        "left", "b", address="10.0.0.2", detail="forced"
    ),
    "[WARN] serf: minority in name conflict resolution, quiting [0 / 6]": message(
        "name-vote", detail="minority"
    ),
    f"[ERR] serf: Node name conflicts with another node at {B}. Names must be": message(
        "name-conflict", other_address=B
    ),
    "[WARN] serf: Intent queue depth: 130": message("queue-full", detail="130"),
    f"level=debug component=cluster received=NotifyLeave node=b addr={B}": message(
        "gone", "b", address=B
    ),
    f'{{"addr":"{B}","node":"b","received":"NotifyJoin"}}': message("joined", "b", address=B),
    f'level=warn msg="WriteTo failed" addr={B} err="{DIAL}"': message(
        "send-failed", address=B, detail=DIAL
    ),
    'level=info msg="Node 6803/10.0.0.2, left gossip cluster"': message(
        "gone", "6803", address="10.0.0.2"
    ),
    '{"msg":"node event - forcing sync","node addr":"10.0.0.2","node event":"NodeLeave",'
    '"node name":"b"}': message("gone", "b", address="10.0.0.2"),
    'caller=log.go:245 level=info msg="Suspect b has failed, no acks received"': message(
        "suspect", "b"
    ),
}


@pytest.mark.parametrize(
    ("line", "expected"),
    [*((f"[WARN] memberlist: {text}", one) for text, one in MEMBERLIST.items()), *OTHERS.items()],
)
def test_message_is_recognised_and_found_in_large_files(line, expected):
    assert msgspec.structs.replace(parse_line(line).message(), entry=None, error=None) == expected
    assert KEYWORDS.search(line)


@pytest.mark.parametrize(
    "line",
    [
        "[ERROR] agent: Failed to send report: timeout",
        '[ERROR] raft: failed to receive snapshot: error="EOF"',
        'level=info msg="starting module" module=memberlist-kv',
        "{",
        "",
    ],
)
def test_unrelated_lines_are_not_classified_as_gossip(line):
    assert parse_line(line).message() is None


@pytest.mark.parametrize(
    ("address", "host"),
    [(B, "10.0.0.2"), ("10.0.0.2", "10.0.0.2"), ("[fd00::2]:1", "fd00::2"), ("fd00::2", "fd00::2")],
)
def test_host_of_extracts_the_host_from_an_address(address, host):
    assert host_of(address) == host
