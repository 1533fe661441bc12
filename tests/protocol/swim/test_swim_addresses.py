"""CIDR allow lists."""

import pytest

from swimnomad.base.names import ip_of_host
from swimnomad.protocol.swim.addresses import _CACHE_MAX, AllowedNetworks


def test_allowed_networks_match_by_address() -> None:
    networks = AllowedNetworks(("10.0.0.0/8", "fd00::/8"))
    assert networks.allow_ip(bytes((10, 1, 2, 3)))
    assert not networks.allow_ip(bytes((11, 1, 2, 3)))
    assert networks.allow_ip(bytes(10) + b"\xff\xff" + bytes((10, 1, 2, 3)))
    assert networks.allow_ip(ip_of_host("fd00::1"))
    assert not networks.allow_host("fe80::1")


@pytest.mark.parametrize("cidrs", [None, ()])
def test_empty_allow_list_allows_all_addresses(cidrs: tuple[str, ...] | None) -> None:
    networks = AllowedNetworks(cidrs)
    assert networks.allow_ip(bytes(4))
    assert networks.allow_host("192.0.2.1")


def test_allow_list_cache_is_bounded() -> None:
    networks = AllowedNetworks(("10.0.0.0/8",))
    for number in range(_CACHE_MAX + 10):
        networks.allow_host(f"10.0.{number // 256}.{number % 256}")
    assert len(networks._answers) == 10
