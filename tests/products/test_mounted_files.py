"""Configuration that is not read as it is: files that a Compose file mounts, and templates."""

import pytest

from swimnomad.products.configuration.settings import read_configuration
from tests.cli.cli_support import CommandLine

COMPOSE = """\
services:
  s1: &server
    image: hashicorp/consul:1.11.2
    command: agent -server -config-dir=/opt/agent/settings
    %s
  s2: *server
  prometheus:
    image: prom/prometheus
    volumes: ["./prometheus.yml:/etc/prometheus/prometheus.yml"]
configs: {in-file: {file: ./a.hcl}, inline: {content: "server = true"}}
"""


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ('volumes: ["./server.hcl:/consul/config/server.hcl:ro"]', ["./server.hcl"]),
        ('volumes: ["./a:/consul/config", "./b:/etc/consul.d/"]', ["./a", "./b"]),
        ('volumes: ["./a:/opt/agent", "./b:/opt/agent/settings/b"]', ["./a", "./b"]),
        ("volumes: [{type: bind, source: ./a, target: /etc/a.json}]", ["/etc/a.json"]),
        ("configs: [in-file, inline]", ["in-file"]),
        ("env_file: consul.env", ["consul.env"]),
        ('volumes: ["data:/consul/data", "/etc/localtime:/etc/localtime:ro"]', []),
    ],
)
def test_mounted_configuration_is_named_as_not_read(tmp_path, line, names):
    (path := tmp_path / "docker-compose.yml").write_text(COMPOSE % line)
    found = "no readable gossip settings" if names else "no gossip settings"
    assert read_configuration(path).notes == (
        f"{path} has {found}, so the defaults of Consul apply.",
        *(f"{path}:5: did not read {name}, which may hold settings." for name in names),
    )


@pytest.mark.parametrize("variable", ["${count}", "$COUNT", "$(COUNT)", "%{ if big }"])
def test_unexpanded_variable_is_reported_with_its_line(tmp_path, capsys, monkeypatch, variable):
    (path := tmp_path / "template.hcl").write_text(f"server = true\nbootstrap_expect = {variable}")
    done = CommandLine(capsys, monkeypatch)("run", "kill-one", "--set", f"cluster.config={path}")
    done.assert_usage_error("template.hcl:2:20: not HCL or JSON: unexpanded variable")
