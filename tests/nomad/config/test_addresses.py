"""Addresses in a configuration: IP addresses, host names, templates."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from swimnomad.errors import ConfigError
from swimnomad.nomad.config.addresses import is_host_name, settle_address
from swimnomad.nomad.config.interfaces import default_interface_of, read_interfaces
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.config.sockaddr.host import HostAddresses
from tests.nomad.config.sockaddr.hosts import BARE, DESK, SERVER


def settled(text: str, key: str = "bind_addr", host: HostAddresses = SERVER) -> str:
    return settle_address(text, key, lambda: host)


def problem(text: str, key: str = "bind_addr", host: HostAddresses = SERVER) -> str:
    with pytest.raises(ConfigError) as caught:
        settled(text, key, host)
    return str(caught.value)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", ""),
        (" 10.0.0.1\n", "10.0.0.1"),
        ("[::1]", "::1"),
        ("db-1.example.org.", "db-1.example.org."),
        ("{{ GetPrivateIP }}", "10.20.0.5"),
        ("\n  {{ GetPrivateIP }}\n", "10.20.0.5"),
        ('{{ GetInterfaceIP "eth1" }}', "11.22.33.44"),
        ("{{ . | include `network` `172.16.0.0/12` | attr `address` }}", "172.17.0.1"),
        ('{{ GetDefaultInterfaces | exclude "type" "IPv4" | attr "address" }}', "2a01:4f8::7"),
    ],
)
def test_valid_bind_addresses(text: str, expected: str) -> None:
    assert settled(text) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("s1:4647", "s1:4647"),
        ("{{ GetPrivateIP }}:4647", "10.20.0.5:4647"),
        ('{{ GetPrivateIP }}:{{ "4647" }}', "10.20.0.5:4647"),
        ("{{ GetDefaultInterfaces | sort `-type` | attr `address` }}:1", "[2a01:4f8::7]:1"),
        ("[{{ GetDefaultInterfaces | sort `-type` | attr `address` }}]", "[2a01:4f8::7]"),
        ("n{{ GetPrivateInterfaces | attr `hex` }}.example.org", "n0a140005.example.org"),
    ],
)
def test_valid_advertise_addresses(text: str, expected: str) -> None:
    assert settled(text, "advertise.rpc") == expected


def test_named_interface_may_be_loopback() -> None:
    """go-sockaddr skips non-forwardable addresses."""
    assert settled('{{ GetInterfaceIP "lo" }}') == "127.0.0.1"
    assert settled('{{ GetInterfaceIP "^wlan" }}', host=DESK) == "100.64.3.4"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (
            '{{ GetInterfaceIPs "lo" }}',
            'Multiple addresses found ("127.0.0.1 ::1"), please configure one.',
        ),
        (
            "{{ GetMagic }}",
            'Unable to parse address template: character 4: function "GetMagic" not defined',
        ),
    ],
)
@pytest.mark.parametrize("key", ["bind_addr", "advertise.http"])
def test_template_must_yield_one_address(text: str, expected: str, key: str) -> None:
    assert problem(text, key, BARE) == f"{key} is {text!r}: {expected}"


def test_empty_template_result_does_not_bind_all_interfaces() -> None:
    text = '{{ GetInterfaceIP "eth9" }}'
    expected = f"addresses.rpc is {text!r}: No addresses found, please configure one."
    assert problem(text, "addresses.rpc", BARE) == expected
    assert settled(text, "advertise.rpc", BARE) == ""


def test_bind_address_with_port_suggests_ports_block() -> None:
    hint = "; set the port in the ports block"
    assert problem("10.0.0.1:4646", "addresses.http").endswith(hint)
    assert problem("[::1]:4646", "addresses.http").endswith(hint)
    assert not problem("not a host", "addresses.http").endswith(hint)


@pytest.mark.parametrize(
    "text", ["", ".", "a..b", "-", "10.0.0", "1", "a" * 64, "a." * 200, "é.org"]
)
def test_invalid_host_names_are_rejected(text: str) -> None:
    assert not is_host_name(text)


def test_invalid_template_is_reported_with_its_location(tmp_path: Path) -> None:
    file = tmp_path / "agent.hcl"
    file.write_text('server { enabled = true }\naddresses {\n  http = "{{ GetPublicIP }}"\n}\n')
    with pytest.raises(ConfigError) as caught:
        load_config([str(file)], read_interfaces=lambda: BARE)
    assert str(caught.value).startswith(
        f"{file}:3: addresses.http is '{{{{ GetPublicIP }}}}': No a"
    )


HEAD = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"


@pytest.mark.parametrize(
    ("routes", "expected"),
    [
        ("", ""),
        ("eth0\t0014140A\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n", ""),
        (
            "tun0\t00000000\t00000000\t0001\t0\t0\t0\t00000000\t0\t0\t0\n"
            "eth1\t00000000\t21211C0B\t0003\t0\t0\t10\t00000000\t0\t0\t0\n"
            "eth0\t00000000\t0100140A\t0003\t0\t0\t50\t00000000\t0\t0\t0\n",
            "eth1",
        ),
        ("tun0\t00000000\t00000000\t0001\t0\t0\t0\t00000000\t0\t0\t0\n", "tun0"),
        ("eth0\t00000000\t0100140A\t0202\t0\t0\t0\t00000000\t0\t0\t0\n", ""),
    ],
)
def test_default_route_is_read_from_routing_table(routes: str, expected: str) -> None:
    assert default_interface_of(HEAD + routes) == expected


def shown_by_ip(*words: str) -> Any:
    done = subprocess.run(["ip", "-json", *words], capture_output=True, text=True, check=True)
    return json.loads(done.stdout or "[]")


@pytest.mark.needs("ip")
def test_host_interfaces_match_ip_command() -> None:
    before: Any = None
    while before != (before := shown_by_ip("address")):  # repeat until the addresses are stable
        found = read_interfaces()
    wanted = [
        (link["ifname"], link["mtu"], f"{one['local']}/{one['prefixlen']}")
        for link in before
        for one in link["addr_info"]
    ]
    interfaces = [one.interface for one in found.addresses]
    names = [(one.name, one.mtu) for one in interfaces]
    assert [
        (*name, str(one.ip)) for name, one in zip(names, found.addresses, strict=True)
    ] == wanted
    loopback = next(one for one in interfaces if one.name == "lo")
    assert (loopback.hardware, loopback.flags) == ("", ("up", "loopback"))
    gateways = [route["dev"] for route in shown_by_ip("route", "show", "default") if "dev" in route]
    assert found.default_interface == next(iter(gateways), "")
