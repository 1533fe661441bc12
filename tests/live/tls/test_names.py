"""Roles and regions in certificate names."""

import pytest

from swimnomad.live.tls.names import may_call, names_of, role_name


@pytest.mark.parametrize(
    ("name", "allowed"),
    [
        ("server.global.nomad", True),
        ("server.eu.nomad", True),  # servers communicate across regions
        ("server.a.b.nomad", True),
        ("client.global.nomad", True),
        ("client.eu.nomad", False),
        ("client.x.global.nomad", False),
        ("cli.global.nomad", False),
        ("server.nomad", False),
        ("server.global.consul", False),
        ("xserver.global.nomad", False),
        ("Server.global.nomad", False),
        ("", False),
    ],
)
def test_only_servers_may_call_other_regions(name: str, allowed: bool) -> None:
    """rpc-12"""
    assert may_call([name], "global") is allowed
    assert may_call(["localhost", name], "global") is allowed


def test_dns_names_take_precedence_over_common_names() -> None:
    certificate = {
        "subject": ((("countryName", "DE"),), (("commonName", "server.global.nomad"),)),
        "subjectAltName": (("DNS", "localhost"), ("IP Address", "127.0.0.1"), ("DNS", "a")),
    }
    assert list(names_of(certificate)) == ["localhost", "a", "server.global.nomad"]


@pytest.mark.parametrize("certificate", [None, {}, {"subject": 3, "subjectAltName": (1, ("a",))}])
def test_certificate_without_names_returns_empty_list(
    certificate: dict[str, object] | None,
) -> None:
    assert list(names_of(certificate)) == []


def test_role_name_format() -> None:
    assert role_name("server", "eu") == "server.eu.nomad"
