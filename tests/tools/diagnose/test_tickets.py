"""Logs, status output and configuration in the forms in which people attach them to tickets."""

from pathlib import Path

import pytest

from reproduce.diagnosis.varied import logs_of
from swimnomad.cli.simulate.diagnose_output import echo_diagnosis
from swimnomad.errors import UsageError
from swimnomad.tools.diagnose.descriptions import coverage, without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose
from swimnomad.tools.diagnose.incident import incident_of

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


def log(*lines):
    """Return a log from pairs of a time in seconds and a message."""
    return "\n".join(f"2024-03-01T10:{at // 60:02}:{at % 60:02}Z {text}" for at, text in lines)


def test_rollout_at_new_addresses_is_one_finding():
    diagnosis = diagnose(TICKETS / "kubernetes-rollout")
    (finding,) = diagnosis.findings
    assert blamed(diagnosis) == [("address-change", "consul-2", "consul-1", "consul-0")]
    assert finding.summary.startswith("In a rolling restart")
    for node, new, old in (("consul-0", 7, 2), ("consul-1", 6, 4), ("consul-2", 5, 3)):
        assert f"{node} came back at 10.244.0.{new} (was 10.244.0.{old})" in finding.summary
    steps = incident_of(diagnosis.clusters[0].logs, [finding]).scenario.steps
    assert len(steps) == 6


def test_writer_that_just_started_is_not_taken_for_the_node_that_moved():
    lines = texts_of("kubernetes-rollout")["roll.log"].splitlines()
    peer = "\n".join(line for line in lines if "pod/consul-2" in line)
    summaries = " ".join(finding.summary for finding in diagnose({"stdin": peer}).findings)
    assert "consul-0 came back at 10.244.0.7" in summaries


def test_hasty_rolling_restart_is_named_with_its_stops():
    diagnosis = diagnose(texts_of("rolling-restart-timeline"))
    (finding,) = diagnosis.findings
    assert "The leader, srv-1, was stopped 2 s after srv-2 rejoined" in finding.summary
    assert (
        "Rolling restart: srv-2 stopped at 10:00:00 and rejoined at 10:06:59;"
        " srv-1 stopped at 10:07:01."
    ) in coverage(diagnosis)


def test_stop_long_after_a_rejoin_is_not_called_hasty():
    (finding,) = diagnose(edited("rolling-restart-timeline", "10:06:59", "10:01:00")).findings
    assert finding.summary.endswith("The leader, srv-1, was stopped just before.")


def test_earlier_leader_rules_out_a_missing_bootstrap():
    (finding,) = diagnose(texts_of("left-raft-wrong-advice")).findings
    assert "the servers have left Raft" in finding.summary
    assert not any("same `bootstrap_expect`" in text for text in finding.advice)


def test_advice_that_the_input_already_satisfies_is_omitted():
    texts = edited("left-raft-wrong-advice", "New leader elected: srv-a", "started")
    (finding,) = diagnose(texts).findings
    assert finding.summary.startswith("Raft was not bootstrapped")
    assert [text.split(".")[0] for text in finding.advice] == ["Enough servers have joined"]


def test_file_named_after_a_listed_member_is_its_log():
    texts = texts_of("left-raft-wrong-advice")
    texts["srv-b.log"] = texts.pop("srv-a.log")
    diagnosis = diagnose(texts)
    assert [(one.name, one.named) for one in diagnosis.clusters[0].logs.logs] == [("srv-b", True)]
    assert not any("NODE.log" in note for note in diagnosis.notes)


def test_instance_that_lost_all_peers_is_blamed_instead_of_them():
    diagnosis = diagnose(texts_of("mimir-no-rejoin"))
    assert blamed(diagnosis) == [("partition", "distributor-1")]
    assert diagnosis.clusters[0].logs.product == "mimir"
    # One log does not show whether the peers still run.
    assert diagnosis.findings[0].advice == ()
    assert "distributor-1 rejoins them only when it is restarted" in diagnosis.findings[0].decide


def test_peers_whose_failure_others_confirm_are_stale_ring_entries():
    diagnosis = diagnose(edited("mimir-no-rejoin", "(0 peer", "(2 peer"))
    assert "never rejoined" not in " ".join(finding.summary for finding in diagnosis.findings)


def test_dskit_product_comes_from_the_settings_or_is_stated_as_a_guess():
    texts = edited("mimir-no-rejoin", "send data to ingesters: ", "")
    assert diagnose(texts).clusters[0].logs.product == "mimir"
    del texts["mimir.yaml"]
    assert any(note.startswith("Assumed Loki") for note in diagnose(texts).notes)


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_crashes_are_not_hidden_by_later_loss_everywhere(seed):
    diagnosis = diagnose(logs_of(texts_of("dead-servers-then-loss")["s.yaml"], seed))
    assert {("crash", "node-2.global"), ("crash", "node-3.global")} < set(blamed(diagnosis))


def test_join_to_the_web_port_after_a_restart_is_not_harmless():
    diagnosis = diagnose(texts_of("alertmanager-web-port"))
    assert blamed(diagnosis) == [("join-failed",)]
    assert not diagnosis.unexplained


@pytest.mark.parametrize("has_refuted", [False, True])
def test_node_that_refutes_is_not_said_to_receive_nothing(has_refuted):
    lines = [
        (at, f"[INFO] memberlist: Suspect {peer} has failed, no acks received")
        for at, peer in ((0, "b"), (3, "c"), (6, "d"))
    ]
    if has_refuted:
        lines.append((7, "[WARN] memberlist: Refuting a suspect message (from: b)"))
    (finding,) = diagnose({"a.log": log(*lines)}).findings
    assert ("receives nothing" in finding.summary) != has_refuted


NO_LEADER = "[ERR] agent: Coordinate update error: No cluster leader"
ELECTION = "[WARN] raft: Election timeout reached, restarting election"
WON = "[INFO] consul: cluster leadership acquired"


@pytest.mark.parametrize("end", [NO_LEADER, WON])
def test_outage_that_an_excerpt_cuts_off_has_a_minimum_length(end):
    (finding,) = diagnose({"a.log": log((0, NO_LEADER), (40, ELECTION), (80, end))}).findings
    assert "no leader for at least 80 s" in finding.impact.summary


def test_failed_votes_are_evidence_of_a_lost_quorum():
    vote = "[ERR] raft: Failed to make RequestVote RPC to 10.0.0.{}:8300: unknown error"
    text = log((0, ELECTION), (1, vote.format(2)), (1, vote.format(3)), (20, ELECTION))
    (finding,) = diagnose({"a.log": text}).findings
    assert {"10.0.0.2:8300", "10.0.0.3:8300"} <= {line.address for line in finding.evidence}


def test_recovery_with_peers_json_comes_last_and_omits_no_server():
    (finding,) = diagnose(texts_of("left-raft-wrong-advice")).findings
    _compare, restart, recover, useless = finding.advice
    assert restart.endswith("Nothing is lost.")
    assert "must list every server that still has its data" in recover
    assert useless.startswith("Do not use `force-leave`")


@pytest.mark.parametrize("has_led", [False, True])
def test_node_with_a_leader_of_its_own_is_warned_before_it_joins(has_led):
    failure = "[WARN] agent: (LAN) couldn't join: dial tcp 10.0.0.2:8301: connection refused"
    lines = [(0, failure), (30, failure), *([(31, WON)] if has_led else [])]
    (finding,) = diagnose({"a.log": log(*lines)}).findings
    assert ("do not join them" in finding.advice[0]) == has_led


def test_module_and_the_end_of_a_long_error_are_shown(capsys):
    error = "starting: " * 100 + "the last cause"
    line = f'level=error caller=loki.go:1 msg="module failed" module=ring error="{error}"'
    echo_diagnosis(diagnose({"a.log": line}), suggests_scenario=False)
    assert 'the last cause" module=ring\n' in capsys.readouterr().out


def test_log_without_gossip_lines_is_not_asked_for_again():
    texts = {"consul.hcl": "bootstrap_expect = 3", "a.log": log((0, "[INFO] agent: Synced check"))}
    text = without_findings(diagnose(texts))
    assert "Found no gossip messages in a.log" in text
    assert "Add its logs" not in text


@pytest.mark.parametrize(
    ("name", "url"),
    [
        ("left-raft-wrong-advice", "http://10.20.0.11:8500"),
        ("split-member-lists", "http://10.20.0.11:4646"),
        ("mimir-no-rejoin", "http://ADDRESS:8080"),
        ("alertmanager-metrics", "http://ADDRESS:9093"),
    ],
)
def test_uncertain_finding_starts_with_the_command_that_reads_the_cluster(name, url):
    (finding,) = diagnose(texts_of(name)).findings
    assert finding.decide.startswith(f"Run `swimnomad diagnose {url}`")


@pytest.mark.parametrize(
    ("address", "host"),
    [
        ("10.0.0.2", "10.0.0.2"),
        ("[fd00::2]", "[fd00::2]"),
        ("[fd00::2%x]", "ADDRESS"),
        ("169.254.0.2", "ADDRESS"),
    ],
)
def test_next_step_names_a_live_node_at_a_usable_address(address, host):
    table = f"a  10.0.0.1:8301  failed  server\nb  {address}:8301  alive  server"
    assert f"`swimnomad diagnose http://{host}:8500`" in without_findings(diagnose({"t": table}))


def test_lost_quorum_with_a_certain_cause_still_gets_the_next_step():
    finding = diagnose(TICKETS.with_name("reports") / "two-servers-killed").findings[0]
    assert finding.confidence == "high"
    assert finding.advice[0].startswith("Run `swimnomad diagnose http://")


def test_product_without_a_readable_api_gets_no_next_step():
    assert "http://" not in without_findings(diagnose({"t": "a  10.0.0.1:7946  failed"}))
