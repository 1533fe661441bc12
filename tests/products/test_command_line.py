"""Recognising a member's process in a container, and reading its settings."""

import pytest

from swimnomad.clusters.docker import engine
from swimnomad.clusters.places import compose
from swimnomad.errors import UsageError
from swimnomad.products.configuration.command_line import product_in, read_settings
from swimnomad.products.configuration.values import last_value
from swimnomad.products.program import Program
from swimnomad.scenario.backends.attach.describe import timings_of

FILES = {
    "/dir": {"/dir/a.hcl": "gossip_lan { suspicion_mult = 5 }"},
    "/b.hcl": {"/b.hcl": "gossip_lan { suspicion_mult = 6 }"},
    "/mixed": {"/mixed/a.hcl": "{{", "/mixed/b.hcl": "gossip_lan { suspicion_mult = 7 }"},
}


async def consul_settings(flags):
    async def read(path):
        return FILES[path]

    consul, notes = Program(product="consul"), []
    documents = await read_settings(f"consul agent {flags}", consul, read, {}, notes)
    return timings_of(documents, consul, notes).overrides, notes


@pytest.mark.parametrize(
    ("flags", "value"),
    [("-config-dir=/dir -config-file /b.hcl", 6), ("-config-file=/b.hcl -config-dir /dir", 5)],
)
async def test_configuration_is_read_in_command_line_order(flags, value):
    assert await consul_settings(flags) == ({"suspicion_mult": value}, [])


async def test_consul_dev_mode_has_fast_timings_that_files_override():
    fast = dict.fromkeys(("gossip_interval", "probe_interval", "probe_timeout"), 0.1)
    fast |= {"suspicion_mult": 3, "raft_multiplier": 1}
    assert await consul_settings("-dev") == (fast, [])
    assert await consul_settings("-config-dir=/dir -dev") == (fast | {"suspicion_mult": 5}, [])
    assert await consul_settings("-dev=false") == ({}, [])


@pytest.mark.parametrize(
    "text", ['gossip_lan { probe_interval = "$UNSET" }', 'other { probe_interval = "2s" }']
)
async def test_unread_setting_is_named(text, monkeypatch):
    monkeypatch.setitem(FILES, "/c.hcl", {"/c.hcl": text})
    settings, (note,) = await consul_settings("-config-file=/c.hcl")
    assert not settings
    assert "probe_interval" in note


async def test_unread_file_is_named_and_the_rest_of_its_directory_is_read():
    settings, (note,) = await consul_settings("-config-dir=/mixed")
    assert settings == {"suspicion_mult": 7}
    assert "/mixed/a.hcl" in note


def test_health_check_is_not_the_member():
    assert product_in("/usr/bin/loki -health") is None
    assert product_in("loki -config.file=/loki.yaml -verify-config") is None
    assert product_in("loki -config.file=/loki.yaml -health.url=x") is not None


async def label_of(value, environment, *, allows_empty=True):
    async def read(path):
        return {path: f"memberlist:\n  cluster_label: {value}\n  bind_port: 7946\n"}

    line = "loki -config.file=/loki.yaml"
    loki = Program(product=product_in(line).name)
    documents = await read_settings(line, loki, read, environment, [], allows_empty=allows_empty)
    return last_value(documents, loki.definition.joining.label_at)


@pytest.mark.parametrize(
    ("value", "environment", "label"),
    [
        ("${LABEL:-}", {}, ""),
        ("${LABEL}", {"LABEL": ""}, ""),
        ("${LABEL:-a}", {"LABEL": ""}, "a"),
        ("${LABEL:-}", {"LABEL": "b"}, "b"),
    ],
)
async def test_cluster_label_may_be_empty(value, environment, label):
    assert await label_of(value, environment) == label


async def test_label_from_a_secret_stays_unknown(monkeypatch):
    monkeypatch.delenv("LABEL", raising=False)
    with pytest.raises(UsageError, match="needs the environment variable LABEL"):
        await label_of("${LABEL}", {"LABEL": ""}, allows_empty=False)


@pytest.mark.parametrize(
    "start",
    [
        "/bin/consul",
        "/run/rosetta/rosetta /bin/consul",
        "/run/rosetta/rosetta /bin/consul consul",
        "/usr/bin/qemu-x86_64 /bin/consul /bin/consul",
    ],
)
async def test_emulated_process_is_recognised(start, monkeypatch):
    class RunningContainer:
        condition = "running"

    async def command_lines(_):
        return [f"{start} agent -server"]

    monkeypatch.setattr(engine, "command_lines", command_lines)
    assert await compose._command_lines(RunningContainer()) == ["/bin/consul agent -server"]
