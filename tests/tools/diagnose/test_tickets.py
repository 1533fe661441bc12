"""Logs, status output and configuration in the forms in which people attach them to tickets."""

from __future__ import annotations

from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.tools.diagnose.diagnosis import diagnose

TICKETS = Path(__file__).with_name("tickets")


def texts_of(name):
    """Return a ticket's files by their bare names, so that no path hints at the answer."""
    path = TICKETS / name
    return {file.name: file.read_text() for file in (path.iterdir() if path.is_dir() else [path])}


def edited(name, old, new):
    texts = texts_of(name)
    assert any(old in text for text in texts.values())
    return {file: text.replace(old, new) for file, text in texts.items()}


def blamed(diagnosis):
    return [(finding.cause, *finding.nodes) for finding in diagnosis.findings]


@pytest.mark.parametrize("name", sorted(path.name for path in (TICKETS / "valid").iterdir()))
def test_valid_configuration_has_no_finding(name):
    diagnosis = diagnose(TICKETS / "valid" / name)
    assert (diagnosis.findings, diagnosis.doubts) == ((), ())


@pytest.mark.parametrize(
    ("name", "old", "new", "phrase"),
    [
        ("am-tls.yml", "--cluster.tls-config", "--web.config.file", "not for UDP"),
        ("hcl.yml", "retry_join", "recursors", "has no join address"),
        ("mimir-values.yaml", "enabled: true", "enabled: false", "too few"),
        ("nomad-consul.yml", " -consul-address=consul:8500", "", "has no join address"),
        ("profiles.yml", "profiles: [single]", "profiles: [ha]", "expect 1 and 3"),
        ("profiles.yml", "profiles: [single], ", "", "expect 1 and 3"),
    ],
)
def test_mistake_next_to_a_valid_configuration_is_still_found(tmp_path, name, old, new, phrase):
    (tmp_path / name).write_text(edited(f"valid/{name}", old, new)[name])
    assert phrase in diagnose(tmp_path).findings[0].summary


@pytest.mark.parametrize(
    "flags",
    [
        """-hcl 'retry_join = ["s1"]' -ui""",
        """-hcl='retry_join=["s1"]'""",
        r'''-hcl "retry_join=[\"s1\"]"''',
        "-hcl $EXTRA",
    ],
)
def test_hcl_flag_in_a_command_string_may_hold_the_join_addresses(flags):
    service = f"  image: consul\n  command: agent -server -bootstrap-expect 3 {flags}\n"
    assert not diagnose({"compose.yaml": f"s1:\n{service}s2:\n{service}"}).findings


@pytest.mark.parametrize("name", ["digest.yaml", "ent.yaml"])
def test_image_variant_is_read_as_its_product(name):
    assert blamed(diagnose(texts_of(f"image-names/{name}"))) == [("misconfiguration", "a", "b")]


def test_image_of_a_related_tool_is_not_read_as_the_product():
    with pytest.raises(UsageError):
        diagnose(edited("image-names/ent.yaml", "consul-enterprise", "consul-template"))


@pytest.mark.parametrize("mask", ["addr-", "10.x.x.", "***", "<ip>"])
def test_table_with_masked_addresses_is_read(mask):
    (doubt,) = diagnose(edited("masked-addresses", "addr-", mask)).doubts
    assert "srv-b and srv-c are listed without a leader" in doubt


@pytest.mark.parametrize("quote", ["> ", ">> ", "> > "])
def test_quoted_table_is_read(quote):
    (doubt,) = diagnose(edited("pasted/quoted-members.txt", "> ", quote)).doubts
    assert "server-2 is listed as failed" in doubt


def test_short_tokens_are_masked():
    assert b"FAKESECRET" not in diagnose(texts_of("pasted/tokens.log")).to_json()


def test_member_lists_without_a_common_server_are_a_split():
    diagnosis = diagnose(texts_of("split-member-lists"))
    assert blamed(diagnosis) == [("split-view", "srv-a.global", "srv-b.global", "srv-c.global")]
    assert "If both have, do not join them" in diagnosis.findings[0].advice[0]


def test_member_lists_that_overlap_or_are_of_two_regions_are_no_split():
    first, second = sorted(texts_of("split-member-lists").values())
    assert not diagnose({"a": first.replace("global", "west"), "b": second}).findings
    assert not diagnose({"a": first, "b": second + first.splitlines()[1]}).findings


def test_down_client_of_a_live_server_is_a_finding():
    (finding,) = diagnose(texts_of("nomad-client-down-table")).findings
    assert finding.summary == "host-a.global runs as a server, but its client is down."


@pytest.mark.parametrize(
    ("later", "count"), [("", 1), ("b2 all dc1 web <none> false eligible ready", 0)]
)
def test_down_client_is_a_doubt_unless_it_registered_again(later, count):
    header = "ID  Node Pool  DC  Name  Class  Drain  Eligibility  Status"
    diagnosis = diagnose({"a": f"{header}\n{later}\na1 all dc1 web <none> false eligible down"})
    assert (len(diagnosis.findings), len(diagnosis.doubts)) == (0, count)


def test_fewer_members_than_configured_peers_is_a_failed_join():
    (finding,) = diagnose(texts_of("alertmanager-metrics")).findings
    assert finding.cause == "join-failed"
    assert "has 2 peers configured, but its cluster has 1 member" in finding.summary
    assert not diagnose(edited("alertmanager-metrics", "members 1", "members 3")).findings


def test_lone_member_in_dskit_metrics_is_a_doubt():
    diagnosis = diagnose(
        {"a": 'cortex_memberlist_client_cluster_members_count{pod="ingester-0"} 1'}
    )
    assert "ingester-0 counts itself as the only member" in diagnosis.doubts[0]
    assert diagnosis.clusters[0].logs.product == "mimir"
