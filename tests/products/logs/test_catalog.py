"""The log message catalog and the manual page generated from it."""

import json
import re
import runpy
from pathlib import Path

import pytest
import re2

from bench.diagnose import NOISE
from swimnomad.products.logs.catalog import catalog
from swimnomad.products.logs.lines import WARNING_PATTERN, parse_line
from swimnomad.products.logs.messages import keyword_pattern, parse_message, unknown_message

VALUES = {
    **dict.fromkeys(("subject", "word", "other", "label", "detail", ""), "x1"),
    **dict.fromkeys(("address", "host", "other_address"), "10.0.0.2:7946"),
    **{"bytes": "[10 0 0 3]:7946", "confirmations": "2", "number": "2"},
}
LOGGERS = "memberlist serf raft agent cluster"
PEER = "10.0.0.2:8300"
DIAL = f"dial tcp 10.0.0.1:0->{PEER}: i/o timeout"


def example(wording):
    return re.sub(r"\{(\w*)\}", lambda found: VALUES[found[1]], wording)


def test_every_example_line_matches_its_own_entry():
    keywords = re2.compile(keyword_pattern())
    for entry in catalog().entries:
        for line in map(example, entry.text):
            if entry.error:
                assert entry in [error for error, _ in catalog().find_errors(line)], line
            else:
                assert parse_message(line, LOGGERS).entry is entry, line
                assert entry.generic or keywords.search(json.dumps({"msg": line})), line


def test_routine_lines_have_no_keyword():
    """A keyword in a common log line would slow down parsing of large files."""
    pattern = re2.compile(f"{keyword_pattern()}|{WARNING_PATTERN}")
    assert not [text for logger, text in NOISE if pattern.search(f"[DEBUG] {logger}: {text}")]


def test_every_entry_is_complete():
    entries = catalog().entries
    assert len({entry.id for entry in entries}) == len(entries)
    for entry in entries:
        assert entry.meaning.endswith("."), entry.id
        assert entry.harmless or entry.check.endswith("."), entry.id


def test_generated_manual_page_is_up_to_date():
    script = runpy.run_path(str(Path(__file__).parents[3] / "scripts" / "log_messages.py"))
    assert script["PAGE"].read_text(encoding="utf-8") == script["page"]()


@pytest.mark.parametrize(
    "line",
    [
        f'[ERROR] raft: failed to appendEntries to: peer="{{Voter a1 {PEER}}}" error="{DIAL}"',
        f"[ERR] raft: Failed to AppendEntries to {{Voter a1 {PEER}}}: {DIAL}",
        f'[ERROR] raft: failed to heartbeat to: peer={PEER} backoff time=1s error="{DIAL}"',
        json.dumps({"error": DIAL, "@message": "failed to heartbeat to", "peer": PEER}),
        json.dumps(
            {"@message": "failed to appendEntries to", "error": DIAL, "peer": {"Address": PEER}}
        ),
        f'level=error msg="raft: failed to heartbeat to" err="{DIAL}" peer={PEER}',
    ],
)
def test_fields_are_read_in_every_format(line):
    message = parse_line(line).message()
    assert (message.kind, message.address, message.detail) == ("raft-failed", PEER, DIAL)
    assert message.error.id == "timeout"


@pytest.mark.parametrize(
    ("text", "kind", "error"),
    [
        (
            'RPC failed to server: error="rpc error making call: No cluster leader"',
            "no-leader",
            "no-cluster-leader",
        ),
        (
            'http: Request error: error="rpc error getting client: x509: bad"',
            "rpc-failed",
            "tls-rejected",
        ),
        (
            'query failed err="too many unhealthy instances in the ring"',
            "ring-failed",
            "ring-unhealthy",
        ),
        (
            "memberlist: Failed to send ping: sendto: invalid argument",
            "send-failed",
            "send-invalid",
        ),
    ],
)
def test_most_specific_error_takes_precedence(text, kind, error):
    message = parse_message(text)
    assert (message.kind, message.error.id) == (kind, error)


@pytest.mark.parametrize(
    "server",
    [f"s1 (Addr: tcp/{PEER}) (DC: dc1)", {"Name": "s1", "Addr": {"IP": "10.0.0.2", "Port": 8300}}],
)
def test_server_field_is_parsed_from_string_or_object(server):
    message = parse_line(json.dumps({"@message": "adding server", "server": server})).message()
    assert (message.subject, message.address) == ("s1", PEER)


def test_quoted_cause_takes_precedence_over_generic_message():
    message = parse_message('memberlist not created error="Failed to start TCP listener on :1"')
    assert message.entry.id == "listen-failed"


def test_generic_error_text_does_not_match_a_catalog_entry():
    text = "vault: cannot renew token: connection refused"
    assert parse_message(text) is None
    assert (unknown_message(text).entry, unknown_message(text).error.id) == (None, "refused")


@pytest.mark.parametrize(
    ("line", "is_warning"),
    [
        ("2024/03/01 10:00:00 [ERR] x: y", True),
        ('{"@level":"warn","@message":"y"}', True),
        ('{"log":"{\\"level\\":\\"error\\",\\"msg\\":\\"y\\"}"}', True),
        ("level=WARN msg=y", True),
        ("E0301 10:00:00.000000 1 main.go:1] y", True),
        ("==> Error starting agent: y", True),
        ('level=debug msg="[WARN] memberlist: y"', True),
        ('level=error msg="[INFO] memberlist: y"', False),
        ('level=info msg="no error"', False),
    ],
)
def test_warnings_are_recognised_and_found_in_large_files(line, is_warning):
    assert parse_line(line).is_warning is is_warning
    assert not is_warning or re2.search(WARNING_PATTERN, line)


@pytest.mark.parametrize("name", ["my node", "web (2)", "db 1.example.com"])
def test_node_name_may_contain_spaces_and_parentheses(name):
    for text in (
        f"serf: EventMemberFailed: {name} 10.0.0.4",
        f"serf: attempting reconnect to {name} 10.0.0.4:8301",
        f"serf: EventMemberReap: {name}",
        f"memberlist: Initiating push/pull sync with: {name} 10.0.0.4:8301",
        f"memberlist: Failed ping: {name} (timeout reached)",
    ):
        assert parse_message(text).subject == name
    assert parse_message(f"Refuting a suspect message (from: {name})").other == name


@pytest.mark.parametrize("address", ["10.77.0.", "10.77", "10.77.0"])
def test_truncated_address_is_not_parsed(address):
    message = parse_message(f"serf: EventMemberJoin: n1 {address}")
    assert (message.subject, message.address) == ("n1", "")
