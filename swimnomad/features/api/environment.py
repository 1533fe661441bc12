"""The environment of a command, which has the addresses of the nodes' APIs."""

import os
import re
from collections.abc import Mapping

import msgspec

from swimnomad.base.children import scripts_directory
from swimnomad.products.nomad import NOMAD
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.backend import Backend
lazy from swimnomad.clusters.program_node import ProgramNode
lazy from swimnomad.scenario.backends.agents.backend import AgentsBackend

PREFIX = "SWIMNOMAD_API"
NO_ADDRESS = "http://127.0.0.1:0"
"""Replaces the user's own `NOMAD_ADDR` if no node is running, because that is another cluster."""


def environment_for(run: Run[Backend], simulated: Mapping[str, str] | None) -> dict[str, str]:
    """Return the variables of a command. `simulated` has the URLs of simulated nodes."""
    urls, nodes = _real_urls(run) if simulated is None else simulated, run.facts.nodes
    present = {
        name: url
        for name, url in urls.items()
        if nodes.processes.get(name) in ("running", "paused")
    }
    running = [url for name, url in present.items() if nodes.processes[name] == "running"]
    product = run.scenario.cluster.main_program.definition
    product = product if product and product.api and product.api.variables.address else NOMAD
    assert product.api is not None
    variables, environment = product.api.variables, dict(os.environ)
    if not capabilities(run.backend.name).is_attached:  # Those credentials are for another cluster.
        token, _ = product.joining.token or ("", "")
        for name in (token, *msgspec.structs.astuple(variables)):
            environment.pop(name, None)
    return {
        **{name: value for name, value in environment.items() if not name.startswith(PREFIX)},
        **{
            f"{PREFIX}_{re.sub(r'[^A-Z0-9]', '_', name.upper())}": present[name] for name in present
        },
        f"{PREFIX}S": " ".join(running),
        variables.address: next(iter(running), NO_ADDRESS),
        "PATH": os.pathsep.join([scripts_directory(), *os.get_exec_path()]),
    }


def _real_urls(run: Run[Backend]) -> dict[str, str]:
    backend = run.backend
    assert isinstance(backend, AgentsBackend)
    # In a sandbox, the command shares the private network of the nodes.
    is_inside = capabilities(backend.name).needs_sandbox
    return {
        name: url
        for name, node in backend.fleet.roster.nodes.items()
        if (url := _private_url(node) if is_inside else node.public_url)
    }


def _private_url(node: ProgramNode) -> str:
    product = node.program.definition
    port = product.hints.http_port if product else 0
    return node.http_url if node.is_own else f"http://{node.host}:{port}" if port else ""
