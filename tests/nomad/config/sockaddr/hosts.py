"""The synthetic hosts on which go-sockaddr's output was recorded."""

import json
from ipaddress import ip_interface
from pathlib import Path
from typing import Any

from swimnomad.nomad.config.sockaddr.host import HostAddresses, IfAddr, Interface

RECORDED = json.loads((Path(__file__).parents[3] / "vectors" / "sockaddr.json").read_text())


def host_of(recorded: dict[str, Any]) -> HostAddresses:
    addresses: list[IfAddr] = []
    for one in recorded["interfaces"]:
        flags = tuple(one["flags"].split("|"))
        interface = Interface(one["name"], one["index"], one["mtu"], one["hardware"], flags)
        addresses += [IfAddr(ip_interface(text), interface) for text in one["addresses"]]
    return HostAddresses(tuple(addresses), recorded["default_interface"])


HOSTS = {name: host_of(recorded) for name, recorded in RECORDED["hosts"].items()}
SERVER, DESK, BARE = HOSTS["server"], HOSTS["desk"], HOSTS["bare"]
