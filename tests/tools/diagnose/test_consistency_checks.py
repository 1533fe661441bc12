"""Consistency checks on configuration and status output, without logs."""

import json
from functools import partial

import pytest
import yaml
from click.testing import CliRunner

from swimnomad.cli.root import root
from swimnomad.errors import UsageError
from swimnomad.tools.diagnose.descriptions import coverage, without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose

SERVER = "agent -server -bootstrap-expect 3"
REMOTE = "agent -join 10.0.0.1 -advertise 10.0.0.2"


def compose(*commands, **keys):
    services = {
        f"s{number}": {"image": "hashicorp/consul:1.20", "command": command, **keys}
        for number, command in enumerate(commands, 1)
    }
    return {"compose.yaml": json.dumps({"services": services}, indent=1)}


def files(*texts):
    return {f"consul{number}.hcl": f"server = true\n{text}" for number, text in enumerate(texts)}


def nomad(version, settings):
    service = compose("agent", image=f"hashicorp/nomad:{version}", volumes=["./nomad.hcl:/n.hcl"])
    return service | {"nomad.hcl": f"server {{\n  enabled = true\n  {settings}\n}}"}


def values(replicas):
    common = "loki:\n  commonConfig: {replication_factor: 3}\n"
    return {"values.yaml": f"{common}write: {{replicas: {replicas}}}"}


@pytest.mark.parametrize(
    ("texts", "phrase"),
    [
        (compose("agent -bootstrap", "agent -bootstrap-expect=1 -join s1"), "set to bootstrap"),
        (
            compose(
                "agent", "agent -join s1", environment=['CONSUL_LOCAL_CONFIG={"bootstrap": true}']
            ),
            "set to bootstrap",
        ),
        (
            compose("agent", "agent", volumes=["./consul0.hcl:/c.hcl"]) | files('node_id = "a"'),
            "s1 and s2 have the same",
        ),
        (files("bootstrap_expect = 3", "bootstrap_expect = 5"), "expect 3 and 5"),
        (files('advertise_addr = "127.0.0.1"\nretry_join = ["10.0.0.1"]'), "loopback"),
        (files('retry_join = ["a:8500"]'), "is for HTTP"),
        (compose(REMOTE, ports=["8300-8302:8300-8302"]), "not for UDP"),
        ({"run.sh": f"docker run -p 8301:8301 \\\n consul {REMOTE}"}, "not for UDP"),
        (compose(SERVER, f"{SERVER} -join s1", SERVER), "s3 has no join address"),
        ({"a.yml": "a: {image: consul, ports: [8301], command: -join b -advertise $IP}"}, "UDP"),
        (values(1), "too few"),
        (nomad("2.1", 'retry_join = ["a", "b"]'), "sets server.retry_join, which Nomad 2.1 has"),
        (nomad("2.10.1", 'start_join = ["${SEED}"]'), "sets server.start_join, which"),
        (nomad("3.0.0", "retry_max = 3"), "sets server.retry_max, which"),
    ],
)
def test_mistake_is_found_with_file_and_line(texts, phrase):
    (finding,) = diagnose(texts).findings
    assert phrase in finding.summary
    first = finding.evidence[0]
    key = first.text.split()[0].rpartition(".")[2]
    assert any(one in texts[first.file].splitlines()[first.line - 1] for one in (key, "8302"))


@pytest.mark.parametrize(
    "texts",
    [
        compose("agent -bootstrap -join s1", "agent -bootstrap -datacenter dc2"),
        compose(SERVER, f"{SERVER} -join s1", ports=["8301:8301"]),
        compose(SERVER, SERVER, volumes=["./config:/consul/config"]),
        compose(*(f"agent -config-file /c/consul{n}.hcl" for n in "01"), volumes=[".:/c"])
        | files('node_id = "a"', 'node_id = "b"'),
        compose(REMOTE, ports=["8301:8301", "8301:8301/udp"]),
        compose(REMOTE, ports=["8301:8301"], network_mode="host"),
        files(*['node_id = "${ID}"\nbootstrap_expect = 3'] * 2),
        files('advertise_addr = "172.31.0.5"\nretry_join = ["10.0.0.1"]'),
        values(2),
        nomad("2.0.9", 'retry_join = ["a"]'),
        nomad("2.1.0", 'server_join { retry_join = ["a"] }'),
        files("bootstrap = true")
        | {"members": "Node Address Status Tags\na ::1 alive bootstrap=1\nb ::2 alive dc=dc1"},
    ],
)
def test_working_configuration_gives_neither_a_finding_nor_an_all_clear(texts):
    diagnosis = diagnose(texts)
    assert not diagnosis.findings
    assert "does not show that the cluster works" in without_findings(diagnosis)
    assert coverage(diagnosis)[1].startswith("Checked the stated")


def test_failed_member_in_a_table_is_a_doubt():
    table = "Node  Address  Status  Type\nweb  10.0.0.1:8301  failed  client"
    assert diagnose({"members": table}).doubts == (
        "members:2: web is listed as failed. Check whether it is running.",
    )


@pytest.mark.parametrize(
    ("row", "product"),
    [
        ("web  10.0.0.1:7946  failed", "serf"),
        ("web\t[fd00::1]:7946\tfailed\trole=web", "serf"),
        ("web  10.0.0.1:8301  failed  dc=dc1,role=node", "consul"),
        ("web  10.0.0.1:9301  failed  client  1.20.0  2  dc1  default  <default>", "consul"),
        ("web  10.0.0.1  4648  failed  false  3  1.9.0  dc1  global", "nomad"),
    ],
)
def test_row_without_a_header_is_read_and_not_hidden_by_another_list(row, product):
    diagnosis = diagnose({"a": row, "b": row.replace("failed", "alive")})
    assert diagnosis.doubts == ("a:1: web is listed as failed. Check whether it is running.",)
    assert [each.logs.product for each in diagnosis.clusters] == [product]
    assert "1 item to check" in without_findings(diagnosis)


@pytest.mark.parametrize(
    ("row", "follower", "leader"),
    [
        ("s{0}  id{0}  10.0.0.{0}:8300  {1}  true  3", "follower", "leader"),
        ("s{0}.global  10.0.0.{0}  4648  alive  {1}  3  1.9.0  dc1  global", "false", "true"),
    ],
)
def test_servers_without_a_leader_are_a_doubt(row, follower, leader):
    def doubts(last):
        return diagnose({"peers": f"{row.format(1, follower)}\n{row.format(2, last)}"}).doubts

    assert "listed without a leader" in doubts(follower)[0]
    assert not doubts(leader)


@pytest.mark.parametrize(("seed", "count"), [("loki-2", 1), ("localhost", 0), ("127.0.0.1", 0)])
def test_loopback_ring_address_is_a_doubt_only_with_remote_peers(seed, count):
    text = f"common: {{instance_addr: 127.0.0.1}}\nmemberlist: {{join_members: [{seed}]}}"
    assert len(diagnose({"loki.yaml": text}).doubts) == count


@pytest.mark.parametrize(("voter", "count"), [("a", 0), ("a:8300", 0), ("b:8300", 1)])
def test_weaviate_node_bootstraps_only_if_it_is_its_own_voter(voter, count):
    def service(name, voter):
        own = [f"CLUSTER_HOSTNAME={name}", f"RAFT_JOIN={voter}", "RAFT_BOOTSTRAP_EXPECT=1"]
        return {"image": "weaviate", "environment": [*own, "CLUSTER_JOIN=a"]}

    text = yaml.safe_dump({"services": {"a": service("a", "a"), "b": service("b", voter)}})
    assert len(diagnose({"compose.yaml": text}).findings) == count


def test_each_dskit_product_in_a_compose_file_is_named():
    services = {one: {"image": one, "command": "-memberlist.join=a"} for one in ("mimir", "loki")}
    diagnosis = diagnose({"compose.yaml": yaml.safe_dump({"services": services})})
    assert coverage(diagnosis)[1].endswith("of Loki and Mimir.")


def test_configuration_with_only_variables_is_not_called_correct():
    diagnosis = diagnose({"loki.yaml": "memberlist:\n  advertise_addr: ${IP}"})
    assert without_findings(diagnosis).startswith("Nothing could be checked")


def test_unused_file_is_listed():
    diagnosis = diagnose(values(2) | {"routes.txt": "default via 10.0.0.1"})
    assert diagnosis.notes == ("Found no known message or setting in routes.txt.",)


def test_secrets_in_cited_settings_are_masked():
    text = 'advertise_addr = "0.0.0.0"\nretry_join = ["provider=aws secret_access_key=hunter2"]'
    document = diagnose(files(text)).to_json().decode()
    assert "provider=aws" in document
    assert "hunter2" not in document


@pytest.mark.parametrize("newline", ["\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_encoding_and_line_endings_do_not_change_the_result(tmp_path, encoding, newline):
    path = tmp_path / "VALUES.YAML"
    path.write_text("# é\n" + values(1)["values.yaml"], encoding=encoding, newline=newline)
    assert [one.line for one in diagnose(path).findings[0].evidence] == [4, 3]


@pytest.mark.parametrize(
    ("text", "problem"),
    [("a: [", r"a\.yaml:\d"), ("#" * 300_000, "256 KiB")],
    ids=["syntax", "size"],
)
def test_unreadable_configuration_is_rejected_with_the_cause(text, problem):
    with pytest.raises(UsageError, match=problem):
        diagnose({"a.yaml": text})


def test_finding_without_symptoms_gives_a_report_but_no_scenario(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "consul.hcl").write_text('node_name = "a&b"\nadvertise_addr = "0.0.0.0"')
    result = CliRunner().invoke(
        root, ["diagnose", "consul.hcl", "--save-scenario", "s.yaml", "--report", "."]
    )
    assert (result.exit_code, (tmp_path / "s.yaml").exists()) == (0, False)
    assert "a&amp;b advertises" in (tmp_path / "report.html").read_text()


@pytest.mark.parametrize("dump", [yaml.safe_dump, partial(json.dumps, indent=1)])
@pytest.mark.parametrize(
    ("ports", "is_tcp_only"),
    [
        ([{"target": 8301, "published": 9301}], True),
        ([{"target": 8301}, {"protocol": "udp", "target": 8600}], True),
        ([{"target": 8600}, {"protocol": "udp", "target": 8301}, {"target": 8301}], False),
        (["8301:8301", {"target": 8301, "protocol": "udp"}], False),
        ([{"published": 8301}], False),
    ],
)
def test_long_port_syntax_is_read(dump, ports, is_tcp_only):
    text = dump(json.loads(compose(REMOTE, ports=ports)["compose.yaml"]))
    findings = diagnose({"compose.yaml": text}).findings
    assert ["not for UDP" in one.summary for one in findings] == [True] * is_tcp_only


@pytest.mark.parametrize(
    ("line", "is_setting"),
    [
        ('retry_join = ["a:8500"]', True),
        ('{"bootstrap_expect": 3}', True),
        ("  join_members:", True),
        ("$ consul agent -server", True),
        ("bootstrap = true: do not enable unless necessary", False),
        ("bootstrap_expect > 0: expecting 3 servers", False),
    ],
)
def test_configuration_inside_a_log_is_reported_as_skipped(line, is_setting):
    log = "2024/03/01 10:00:00 [INFO] serf: EventMemberJoin: a 10.0.0.1"
    notes = diagnose({"ticket.txt": f"{log}\n{line}"}).notes
    assert any("ticket.txt:2: configuration inside a log" in one for one in notes) == is_setting
