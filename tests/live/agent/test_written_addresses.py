"""Agents accept the address formats found in Nomad configuration files."""

import re
from pathlib import Path

import pytest
import trio

from swimnomad.live.agent.agent import open_agent
from swimnomad.nomad.config.load import load_config
from tests.live.live_support import alive_members
from tests.live.resolver import Resolver

pytestmark = pytest.mark.live

CHOSEN_PORT = re.compile(":[0-9]{4,}$")
LO = 'GetAllInterfaces | include \\"name\\" \\"^lo$\\" | exclude \\"type\\" \\"IPv6\\"'


@pytest.mark.parametrize(
    ("addresses", "advertised"),
    [
        (
            'bind_addr = "127.0.93.31"'
            f' advertise {{ http = "{{{{ {LO} | attr \\"address\\" }}}}:80" rpc = "127.0.93.31" }}',
            ["127.0.0.1:80", "127.0.93.31:PORT", "127.0.93.31:PORT"],
        ),
        (
            f'bind_addr = "{{{{ {LO} | math \\"address\\" \\"+23840\\" | attr \\"address\\" }}}}"',
            ["127.0.93.33:PORT"] * 3,
        ),
        (
            "bind_addr = <<EOF\n{{- range . | include `name` `^lo$` | sort `type` | limit 1 -}}\n"
            "  127.0.93.{{ .SockAddr.Maskbits }}\n{{- end }}\nEOF\n",
            ["127.0.93.8:PORT"] * 3,
        ),
        (
            'bind_addr = "127.0.93.34" advertise { http = "s1.test:443" }',
            ["s1.test:443", "127.0.93.34:PORT", "127.0.93.34:PORT"],
        ),
        (
            'bind_addr = "s1.test" advertise { rpc = "s2.test:99" serf = "s2.test" }',
            ["127.0.93.35:PORT", "127.0.93.36:99", "127.0.93.36:PORT"],
        ),
        (
            'addresses { http = "s1.test" rpc = "s2.test" serf = "s2.test" }'
            ' advertise { http = "s2.test" }',
            ["s2.test:PORT", "127.0.93.36:PORT", "127.0.93.36:PORT"],
        ),
    ],
)
async def test_agent_starts_with_each_address_format(
    addresses: str, advertised: list[str], tmp_path: Path
) -> None:
    Resolver(**{"s1.test": [["127.0.93.35"]], "s2.test": [["127.0.93.36"]]})
    file = tmp_path / "agent.hcl"
    ports = "ports { http = 0 rpc = 0 serf = 0 }"
    file.write_text(f'name = "s1" {ports} server {{ enabled = true }}\n{addresses}\n')
    with trio.fail_after(30):
        async with open_agent(load_config([str(file)]).config) as agent:
            services = ("http", "rpc", "serf")
            found = [str(agent.config.advertised(service)) for service in services]
            assert [CHOSEN_PORT.sub(":PORT", one) for one in found] == advertised
            assert await alive_members(agent.http) == 1
