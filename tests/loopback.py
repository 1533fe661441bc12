"""Restricts tests to loopback addresses.

Otherwise a live agent that dials a made-up address could reach a real host. Test hosts in network
namespaces have addresses in `HOSTS`, which have no route out.
"""

import ipaddress
import sys

EVENTS = frozenset(("socket.connect", "socket.sendto", "socket.sendmsg"))
HOSTS = ipaddress.ip_network("10.77.0.0/16")


def is_here(host):
    """Return whether a host is a local address or a name (resolved before use)."""
    try:
        address = ipaddress.ip_address(host.partition("%")[0])
    except ValueError:
        return True
    address = getattr(address, "ipv4_mapped", None) or address
    return address.is_loopback or address.is_unspecified or address in HOSTS


def refuse_elsewhere(event, arguments):
    """Audit hook that blocks connections and packets to other machines."""
    if event in EVENTS:
        to = arguments[1]
        if isinstance(to, tuple) and not is_here(to[0]):
            raise PermissionError(f"a test wanted to send to {to[0]}, which is not this machine")


def stay_on_loopback():
    """Install the audit hook for this process."""
    sys.addaudithook(refuse_elsewhere)
