"""Which IP addresses are public, and the allowlist of networks.

Source: memberlist v0.5.1, config.go, IPAllowed.
"""

import ipaddress
from collections.abc import Sequence

from swimnomad.base.names import host_of_ip
from swimnomad.errors import UsageError

_CACHE_MAX = 4096


def is_public(host: str) -> bool:
    """Return whether the IP address is globally routable (RFC 6890)."""
    return ipaddress.ip_address(host).is_global


class AllowedNetworks:
    """An allowlist of networks for members. None or an empty list allows all addresses.

    IPv4 addresses mapped into IPv6 count as IPv4.

    Raises:
        UsageError: If an entry is not a network in CIDR form.
    """

    def __init__(self, cidrs: Sequence[str] | None) -> None:
        try:
            self._networks = [ipaddress.ip_network(cidr, strict=False) for cidr in cidrs or ()]
        except ValueError as error:
            raise UsageError(f"cidrs_allowed: {error}") from None
        self.is_restricted = bool(self._networks)
        self._answers: dict[str, bool] = {}

    def allow_host(self, host: str) -> bool:
        """Return whether the IP address, given as text, is in an allowed network."""
        if not self.is_restricted:
            return True
        answer = self._answers.get(host)
        if answer is None:
            address = ipaddress.ip_address(host)
            answer = any(address in network for network in self._networks)
            if len(self._answers) >= _CACHE_MAX:
                self._answers.clear()
            self._answers[host] = answer
        return answer

    def allow_ip(self, ip: bytes) -> bool:
        """Return whether the IP address, given as 4 or 16 bytes, is in an allowed network."""
        return not self.is_restricted or self.allow_host(host_of_ip(ip))
