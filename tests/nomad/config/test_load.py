"""Loading files and flags into a validated configuration, and the errors reported."""

import json
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec
import pytest

from swimnomad.errors import ConfigError
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ClientConfig, ServerConfig, ServerJoin
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.config.schema import walk
from swimnomad.nomad.config.self_config import describe_config

Write = Callable[..., str]
Flags = Mapping[str, object]


@pytest.fixture
def write(tmp_path: Path) -> Write:
    def write(text: str, name: str = "agent.hcl") -> str:
        path = tmp_path / name
        path.write_text(text)
        return str(path)

    return write


def load(*paths: str, dev: bool = True, flags: Flags | None = None) -> AgentConfig:
    return load_config(paths, flags, dev=dev).config


def problem(*paths: str, dev: bool = True, flags: Flags | None = None) -> str:
    with pytest.raises(ConfigError) as caught:
        load(*paths, dev=dev, flags=flags)
    return str(caught.value)


def test_dev_mode_without_files_uses_dev_defaults() -> None:
    assert load() == AgentConfig(
        bind_addr="127.0.0.1",
        log_level="DEBUG",
        enable_debug=True,
        dev_mode=True,
        server=ServerConfig(enabled=True, bootstrap_expect=1),
        client=ClientConfig(enabled=True),
    )


def test_swimnomad_keys_are_loaded() -> None:
    for path, key in walk():
        value: object = load(
            flags={"server.server_join.retry_max": 1, "client.server_join.retry_max": 1}
        )
        for part in path.split(".") if key.ours else ():
            assert hasattr(value, part), path
            value = getattr(value, part)


def test_hcl_and_json_are_equivalent(write: Write) -> None:
    hcl = write(
        """
        name = "s1"
        ports { http = 5646 }
        server { enabled = true server_join { retry_join = ["a"] retry_interval = "1.5s" } }
        http_api_response_headers { "X-Foo" = "bar" }
        """
    )
    text = {
        "name": "s1",
        "ports": {"http": 5646},
        "server": [
            {"enabled": True, "server_join": {"retry_join": ["a"], "retry_interval": "1.5s"}}
        ],
        "http_api_response_headers": [{"X-Foo": "bar"}],
    }
    config = load(hcl, dev=False)
    same = load(write(json.dumps(text), "agent.json"), dev=False)
    assert config.server.joining == ServerJoin(retry_join=("a",), retry_interval=1.5)
    assert config.http_api_response_headers == {"X-Foo": "bar"}
    assert config.ports.http == 5646
    assert describe_config(config) | {"Files": 0} == describe_config(same) | {"Files": 0}


def test_directory_is_read_alphabetically_without_editor_backups(
    tmp_path: Path, write: Write
) -> None:
    """agent-13"""
    write('name = "b" region = "eu"', "b.hcl")
    write('{"name": "a"}', "a.json")
    for name in ("z.hcl~", ".#z.hcl", "#z.hcl#", "z.txt", "z.hcl.swp"):
        write("nonsense", name)
    config = load(str(tmp_path))
    assert (config.name, config.region) == ("b", "eu")
    assert config.files == (str(tmp_path / "a.json"), str(tmp_path / "b.hcl"))


def test_later_sources_are_merged_by_value_type(write: Write) -> None:
    first = write(
        """
        name = "a" log_json = true
        server { retry_join = ["x"] bootstrap_expect = 3 }
        client { options { a = "1" b = "1" } }
        consul { auto_advertise = true }
        """,
        "1.hcl",
    )
    second = write(
        """
        name = "" log_json = false datacenter = "dc2"
        server { retry_join = ["y"] bootstrap_expect = 0 }
        client { options { b = "2" } }
        consul { auto_advertise = false }
        """,
        "2.hcl",
    )
    config = load(first, second)
    assert (config.name, config.datacenter) == ("a", "dc2")
    assert config.log_json
    assert config.server.retry_join == ("x", "y")
    assert config.server.bootstrap_expect == 3
    assert config.foreign["client.options"] == {"a": "1", "b": "2"}
    assert config.foreign["consul.auto_advertise"] is False


def test_empty_value_uses_default(write: Write) -> None:
    path = write(
        """
        region = "" datacenter = "" bind_addr = "" log_level = ""
        limits { https_handshake_timeout = "" rpc_handshake_timeout = "0" }
        acl { token_ttl = "" policy_ttl = "0s" }
        server { enabled = true server_join { retry_interval = "0s" } }
        """
    )
    config = load(path, dev=False, flags={"region": ""})
    assert (config.region, config.datacenter, config.bind_addr) == ("global", "dc1", "127.0.0.1")
    assert config.log_level == "INFO"
    assert (config.limits.https_handshake_timeout, config.limits.rpc_handshake_timeout) == (5, 0)
    assert (config.acl.token_ttl, config.acl.policy_ttl) == (30, 30)
    assert config.server.joining.retry_interval == 30


def test_keys_are_case_insensitive_and_booleans_may_be_numbers(write: Write) -> None:
    config = load(
        write('Region = "eu"\nclient { No_Host_UUID = 0 }'),
        write('{"Server": {"Enabled": "1"}, "LOG_JSON": 1,}', "b.json"),
        dev=False,
    )
    assert (config.region, config.server.enabled, config.log_json) == ("eu", True, True)
    assert config.foreign["client.no_host_uuid"] is False


def test_numbers_in_string_fields_are_kept_verbatim(write: Write) -> None:
    """Parsing version 1.10 as a number would turn it into 1.1."""
    config = load(write("server { upgrade_version = 1.10 } client { meta { release = 2.0 } }"))
    assert config.server.upgrade_version == "1.10"
    assert config.foreign["client.meta"] == {"release": "2.0"}


def test_enterprise_blocks_are_displayed_but_ignored(write: Write) -> None:
    path = write(
        """
        audit { enabled = true sink "file" { format = "json" } }
        sentinel { import "a" { path = "b" } }
        client { stats { data_points = 35 } }
        """
    )
    shown = describe_config(load(path))
    sinks = {"file": {"format": "json"}}
    assert shown["Audit"] == {"Enabled": True, "Filters": None, "Sinks": sinks}
    assert shown["Sentinel"] == {"Imports": {"a": {"path": "b"}}}


def test_flags_override_files(write: Write) -> None:
    path = write('name = "file" ports { http = 1 }')
    config = load(path, flags={"name": "flag", "ports.http": 2, "gossip.profile": "local"})
    assert (config.name, config.ports.http, config.gossip.profile) == ("flag", 2, "local")


def test_repeated_blocks_are_merged(write: Write) -> None:
    config = load(write('server { encrypt = "" }\nserver { bootstrap_expect = 5 }'))
    assert config.server.bootstrap_expect == 5


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("foo = 1", "1: unexpected keys foo; expected one of region, datacenter, name, "),
        ("\nfoo = 1\nbar = 2", "2: unexpected keys foo, bar; "),
        ("server { foo = 1 }", "1: server unexpected keys foo; expected one of enabled, "),
        ("server { server_join { foo = 1 } }", "1: server.server_join unexpected keys foo; "),
        (
            'server { heartbeat_grace = "zz" }',
            "1: server.heartbeat_grace can't parse time duration zz; expected a duration",
        ),
        (
            "server { heartbeat_grace = 10 }",
            "1: server.heartbeat_grace can't parse time duration 10",
        ),
        ('ports { http = "x" }', '1: ports.http is "x"; expected a whole number'),
        ("ports { http = 70000 }", "1: ports.http is 70000; expected 0 to 65535"),
        ("ports { http = 1.5 }", "1: ports.http is 1.5; expected a whole number"),
        ("log_json = 3", "1: log_json is 3; expected true or false"),
        ("name = true", "1: name is true; expected a string"),
        ("name { }", "1: name is a block; expected a string"),
        ("server = 1", "1: server is 1; expected a block"),
        ("server { retry_join = 1 }", "1: server.retry_join is 1; expected a list of strings"),
        ("http_api_response_headers = 1", "1: http_api_response_headers is 1; expected a block"),
        (
            '\ngossip { profile = "fast" }',
            "2: gossip.profile is 'fast'; expected one of lan, wan, local, nomad, paper",
        ),
        ("\n\ngossip { scale = 0 }", "3: gossip.scale is 0.0; it must be greater than 0"),
        ('\nbind_addr = "x:y"', "2: bind_addr is 'x:y'; expected an IP address, a host name"),
        (
            'http_api_response_headers { "X" = "a\\nb" }',
            "1: http_api_response_headers contains an invalid value for X: 'a\\nb'; expected",
        ),
        (
            'http_api_response_headers { "Content-Length" = "1" }',
            "1: http_api_response_headers contains an invalid or reserved header: 'Content-Length'",
        ),
        ("\ntls { http = true }", "2: tls.http requires tls.cert_file to be set"),
        ("tls { rpc = true }", "1: tls.rpc requires tls.ca_file to be set"),
        (
            'tls { tls_min_version = "tls14" }',
            '1: tls.tls_min_version specifies unsupported TLS version "tls14"; expected one of',
        ),
        (
            'tls { tls_cipher_suites = "TLS_RSA_WITH_AES_128_CBC_SHA,RC4" }',
            '1: tls.tls_cipher_suites contains unsupported TLS cipher "RC4"; expected one of TLS_',
        ),
        ('log_rotate_duration = "86400"', "1: log_rotate_duration is '86400'; expected a dur"),
        (
            'enable_syslog = true\nsyslog_facility = "local8"',
            "2: syslog_facility is 'local8'; expected one of KERN, ",
        ),
        ("server {\n", " At 2:1: object expected closing RBRACE got: EOF"),
    ],
)
def test_invalid_value_is_reported_with_its_location(
    write: Write, text: str, expected: str
) -> None:
    """agent-12"""
    path = write(text)
    assert problem(path).startswith(f"{path}:{expected}")


@pytest.mark.parametrize("text", ["acl { enabled = false }", "tls { http = false }"])
def test_disabled_unsupported_feature_is_accepted(write: Write, text: str) -> None:
    load(write(text))


FILES = 'cert_file = "/t.pem" key_file = "/t.key"'


@pytest.mark.parametrize(
    ("text", "missing"),
    [
        (f"tls {{ http = true {FILES} }}", ""),
        (f"tls {{ http = true verify_https_client = true {FILES} }}", "ca_file"),
        (f"tls {{ rpc = true {FILES} }}", "ca_file"),
        (f'tls {{ rpc = true ca_file = "/ca.pem" {FILES} }}', ""),
        ('tls { rpc = true ca_file = "/ca.pem" cert_file = "/t.pem" }', "key_file"),
        ("tls { verify_https_client = true verify_server_hostname = true }", ""),
    ],
)
def test_tls_requires_files_for_enabled_protocols(write: Write, text: str, missing: str) -> None:
    path = write(text)
    if missing:
        assert problem(path).endswith(f" requires tls.{missing} to be set")
    else:
        load(path)


def test_tls_config_output_matches_nomad(write: Write) -> None:
    """Matches the recorded agent tc1, whose checksum is computed from the files."""
    config = load(
        write(
            """
            tls {
              http = true
              rpc = true
              ca_file = "/conf/ca.pem"
              cert_file = "/conf/t-client.pem"
              key_file = "/conf/t-client.key"
              verify_server_hostname = true
              verify_https_client = false
            }
            """
        )
    )
    checksum = "acb90453704753dde38867ee7f0fa741"
    read = msgspec.structs.replace(config.tls, checksum=checksum)
    assert describe_config(msgspec.structs.replace(config, tls=read))["TLSConfig"] == {
        "CAFile": "/conf/ca.pem",
        "CertFile": "/conf/t-client.pem",
        "Checksum": checksum,
        "EnableHTTP": True,
        "EnableRPC": True,
        "KeyFile": "/conf/t-client.key",
        "KeyLoader": {},
        "RPCUpgradeMode": False,
        "TLSCipherSuites": "",
        "TLSMinVersion": "",
        "TLSPreferServerCipherSuites": False,
        "VerifyHTTPSClient": False,
        "VerifyServerHostname": True,
    }


def test_flag_error_is_not_attributed_to_overridden_file(write: Write) -> None:
    path = write("gossip { scale = 2 }")
    text = problem(path, flags={"gossip.scale": -1.0})
    assert text == "gossip.scale is -1.0; it must be greater than 0"


def test_unreadable_files_are_reported(tmp_path: Path) -> None:
    assert problem(str(tmp_path / "x")) == f"{tmp_path}/x: no such file or directory"
    (tmp_path / "latin.hcl").write_bytes(b'name = "\xe9"')
    found = "invalid UTF-8 bytes (e9); save the file as UTF-8"
    assert problem(str(tmp_path / "latin.hcl")) == f"{tmp_path}/latin.hcl:1: {found}"


HCL = """# the first server
name = "s1" // its name
server {
  enabled = true /* or
  not */
}
client { meta { note = <<E
one
two
E
} }
"""
JSON = r"""{
  "name": "s1",
  "server": {"enabled": true},
  "client": {"meta": {"note": "one\ntwo\n"}}
}
"""


@pytest.mark.parametrize("text", [HCL, JSON], ids=["hcl", "json"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"], ids=["lf", "crlf", "cr"])
def test_encoding_and_line_endings_do_not_affect_result(
    tmp_path: Path, text: str, encoding: str, end: str
) -> None:
    path = tmp_path / "agent.conf"
    path.write_bytes(text.replace("\n", end).encode(encoding))
    config = load(str(path), dev=False)
    assert (config.name, config.server.enabled) == ("s1", True)
    assert config.foreign["client.meta"] == {"note": "one\ntwo\n"}


def test_line_numbers_are_correct_for_any_line_ending(tmp_path: Path) -> None:
    (tmp_path / "old.hcl").write_bytes(b"# one\r# two\rnme = 1\r")
    assert problem(str(tmp_path / "old.hcl")).startswith(f"{tmp_path}/old.hcl:3: unexpected keys")


def test_utf16_without_bom_is_reported(tmp_path: Path) -> None:
    (tmp_path / "wide.hcl").write_bytes('name = "s1"'.encode("utf-16-le"))
    text = "the file contains NUL characters; save the file as UTF-8"
    assert problem(str(tmp_path / "wide.hcl")) == f"{tmp_path}/wide.hcl:1: {text}"


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("server { bootstrap_expct = 3 }", "bootstrap_expect"),
        ("sevrer { }", "server"),
        ('nothing_like_it = 1\nlog-levl = "INFO"', "log_level"),
        ('gossip { profile = "nomd" }', "nomad"),
        ('log_level = "warning"', "WARN"),
        ('tls { tls_min_version = "tsl12" }', "tls12"),
    ],
)
def test_unknown_key_suggests_closest_match(write: Write, text: str, meant: str) -> None:
    assert problem(write(text)).endswith(f"; did you mean {meant!r}?")


def test_missing_role_error_mentions_empty_file(write: Write) -> None:
    path = write("")
    expected = f"dev mode for the agent. (No configuration loaded from {path})"
    assert problem(path, dev=False).endswith(expected)


def test_empty_files_and_directories_trigger_warning(tmp_path: Path, write: Write) -> None:
    path = write("# nothing\n")
    assert load_config([path], dev=True).warnings == (f"No configuration loaded from {path}",)
    (tmp_path / "empty").mkdir()
    warnings = load_config([str(tmp_path / "empty")], dev=True).warnings
    assert warnings == (f"No configuration loaded from {tmp_path}/empty",)


def test_agent_requires_a_role() -> None:
    """agent-5"""
    text = "Must specify either server, client or dev mode for the agent."
    assert problem(dev=False) == text


def test_bootstrap_requires_server_role() -> None:
    """agent-6"""
    text = problem(dev=False, flags={"client.enabled": True, "server.bootstrap_expect": 1})
    assert text == "Bootstrap requires server mode to be enabled"


@pytest.mark.parametrize(("expected", "warns"), [(64, False), (65, True)])
def test_more_servers_than_raft_supports_trigger_a_warning(expected, warns) -> None:
    flags = {"server.enabled": True, "server.bootstrap_expect": expected, "data_dir": "/x"}
    assert ("never elect a leader" in " ".join(load_config(flags=flags).warnings)) == warns


def test_single_server_triggers_warning() -> None:
    """agent-9"""
    flags = {"server.enabled": True, "server.bootstrap_expect": 1, "data_dir": "/x"}
    assert load_config(flags=flags).warnings == (
        "WARNING: Bootstrap mode enabled! Potentially unsafe operation.",
    )


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ({"log_level": "BOGUS"}, "Invalid log level: BOGUS. Valid log levels are: [TRACE "),
        ({"region": "a\0"}, "Region contains invalid characters"),
        ({"data_dir": "x/y"}, "data-dir must be given as an absolute path: got x/y"),
        ({"plugin_dir": "x"}, "plugin-dir must be given as an absolute path: got x"),
        ({"client.state_dir": "x"}, "state-dir must be given as an absolute path: got x"),
        ({"server.raft_multiplier": 11}, "raft_multiplier cannot be 11. Must be between 1 and 10"),
        ({"server.raft_multiplier": -1}, "raft_multiplier cannot be -1. Must be between 1 and 10"),
        (
            {"server.protocol_version": 2},
            "Protocol version '2' too high. Must be in range: [1, 1]",
        ),
        ({"server.raft_protocol": 9}, "Failed to start Raft: Protocol version 9 must be >= 1"),
        ({"server.event_buffer_size": -1}, "Invalid Config, event_buffer_size must be non-neg"),
        ({"limits.http_max_conns_per_client": -1}, "http_max_conns_per_client must be >= 0"),
        ({"limits.https_handshake_timeout": -1.0}, "https_handshake_timeout must be >= 0"),
        ({"limits.rpc_handshake_timeout": -1.0}, "rpc_handshake_timeout must be >= 0"),
        ({"limits.monitors_max": -1}, "monitors_max must be >= 0"),
        ({"limits.rpc_max_conns_per_client": 25}, "rpc_max_conns_per_client must be > 25; found"),
        ({"bind_addr": "10.0.0.256"}, "bind_addr is '10.0.0.256'; expected an IP address, a ho"),
        ({"advertise.rpc": "a b"}, "advertise.rpc is 'a b'; expected an IP address or host "),
    ],
)
def test_invalid_startup_values_are_rejected(flags: dict[str, object], expected: str) -> None:
    """agent-11, agent-20, http-37, rpc-8"""
    assert problem(flags=flags).startswith(expected)


@pytest.mark.parametrize("key", ["https_handshake_timeout", "rpc_handshake_timeout"])
@pytest.mark.parametrize("value", ["5", "x"])
def test_invalid_timeout_is_rejected(key: str, value: str, write: Write) -> None:
    """http-37, rpc-8"""
    path = write(f'limits {{ {key} = "{value}" }}')
    text = f'{path}:1: error parsing {key}: time: invalid duration "{value}"; expected a duration'
    assert problem(path).startswith(text)


@pytest.mark.parametrize("key", ["invalid..key", ".invalid", "invalid.", ""])
def test_invalid_metadata_key_is_rejected(key: str) -> None:
    """agent-10"""
    assert load(flags={"client.meta": {"nested.var": "y"}})
    flags = {"client.meta": {"nested.var": "y", key: "x"}}
    assert problem(flags=flags) == f"Invalid Client.Meta key: {key}"


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ('log_level = "loud"', "Invalid log level: loud. "),
        ("limits { http_max_conns_per_client = -1 }", "http_max_conns_per_client must be >= 0"),
        ("server { raft_multiplier = 11 }", "raft_multiplier cannot be 11. "),
        ('data_dir = "here"', "data-dir must be given as an absolute path: got here"),
    ],
)
def test_nomad_validation_error_includes_location(line: str, text: str, tmp_path: Path) -> None:
    file = tmp_path / "agent.hcl"
    file.write_text(f"server {{ enabled = true }}\n{line}\n")
    with pytest.raises(ConfigError) as caught:
        load_config([str(file)])
    assert str(caught.value).startswith(f"{file}:2: {text}")


@pytest.mark.parametrize(
    ("key", "text"),
    [
        ("!!!!", "Invalid encryption key: illegal base64 data at input byte 0"),
        ("YWJj!", "Invalid encryption key: illegal base64 data at input byte 4"),
        ("YWJjZ", "Invalid encryption key: illegal base64 data at input byte 4"),
        ("YWJj", "failed to configure keyring: Invalid key: key size must be 16, 24 or 32 bytes"),
    ],
)
def test_invalid_gossip_key_is_rejected(key: str, text: str) -> None:
    """agent-22"""
    assert problem(flags={"server.encrypt": key}) == text


@pytest.mark.parametrize("name", ["start_join", "retry_join", "retry_max", "retry_interval"])
def test_old_and_new_join_styles_are_mutually_exclusive(name: str) -> None:
    """agent-15"""
    old = ("a",) if name.endswith("join") else 1
    text = problem(flags={f"server.{name}": old, "server.server_join.retry_join": ("b",)})
    assert text == (
        f"server_join and {name} cannot both be defined; prefer setting the server_join stanza"
    )


def test_start_join_and_retry_join_are_mutually_exclusive() -> None:
    """agent-15"""
    both = {"server.server_join.start_join": ("a",), "server.server_join.retry_join": ("b",)}
    assert problem(flags=both) == "retry_join and start_join cannot both be defined"
    text = problem(flags={"client.server_join.start_join": ("a",)})
    assert text == "start_join is not supported for Nomad clients"


def test_deprecated_join_style_triggers_warning() -> None:
    (warning,) = load_config(flags={"server.retry_join": ("a",)}, dev=True).warnings
    assert warning.startswith("using deprecated retry_join fields.")


def test_unenforced_acls_trigger_warning() -> None:
    flags = {"server.enabled": True, "acl.enabled": True}
    assert not load_config(flags=flags, dev=True).warnings
    (warning,) = load_config(flags=flags | {"acl.enforced": False}, dev=True).warnings
    assert "anyone who can reach the API has full access" in warning


ACLS = {"acl.enabled": True}
TLS = {"tls.rpc": True, "tls.ca_file": "ca", "tls.cert_file": "cert", "tls.key_file": "key"}
REMOTE = {"bind_addr": "192.0.2.1"}


@pytest.mark.parametrize(
    "flags",
    [
        REMOTE,
        {"addresses.http": "192.0.2.1"},
        {"addresses.rpc": "192.0.2.1"},
        {"addresses.serf": "192.0.2.1"},
        {**REMOTE, "server.enabled": False},
        {**REMOTE, **TLS, "tls.rpc_upgrade_mode": True},
        {**REMOTE, **TLS, "tls.rpc": False, "tls.http": True},
    ],
)
def test_enforced_acls_beyond_loopback_need_mutual_tls(flags: Flags) -> None:
    assert "acl.enabled requires mutual TLS on 192.0.2.1" in problem(flags={**ACLS, **flags})


@pytest.mark.parametrize(
    "flags", [{}, {"bind_addr": "::1"}, {**REMOTE, **TLS}, {**REMOTE, "acl.enforced": False}]
)
def test_acls_start_on_loopback_with_mutual_tls_or_unenforced(flags: Flags) -> None:
    assert load(flags={**ACLS, **flags}).acl.enabled
