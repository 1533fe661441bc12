"""Client nodes with duplicate IDs are logged, with rate limiting."""

from typing import Any

import pytest

from swimnomad.errors import OperationError
from swimnomad.nomad.api.nodes import NodeRegister
from swimnomad.nomad.requests.nodes import COPY_WARNING_INTERVAL, COPY_WARNINGS_MAX, CopiedNodes
from tests.nomad.request_support import region
from tests.nomad.state.state_support import node, uuid

KNOWN = node(1, status="ready", http_addr="127.0.0.1:4646")
COPY = node(1, status="ready", http_addr="127.0.0.2:4646")


async def test_duplicate_node_id_warning_lists_both_nodes() -> None:
    lines: list[str] = []
    found = await region(warn=lines.append)
    for each in (KNOWN, KNOWN, COPY):
        await found.ask(NodeRegister(region="global", node=each))
    (line,) = lines
    assert f"two client nodes have the same ID: node_id={uuid(1)}" in line
    assert "first=c1@127.0.0.1:4646 second=c1@127.0.0.2:4646" in line


async def test_duplicate_with_different_secret_is_rejected_and_logged() -> None:
    lines: list[str] = []
    found = await region(warn=lines.append)
    await found.ask(NodeRegister(region="global", node=KNOWN))
    other = node(1, secret_id=uuid(7), name="c2\x1b[31m")
    with pytest.raises(OperationError, match="node secret ID does not match"):
        await found.ask(NodeRegister(region="global", node=other))
    assert r"second=c2\x1b[31m@unknown" in lines[0]


@pytest.mark.parametrize(
    ("known", "newcomer"),
    [
        (None, KNOWN),
        (KNOWN, KNOWN),
        (node(1, status="down"), COPY),  # it restarted at another address
    ],
)
def test_normal_reregistration_is_not_logged_as_duplicate(known: Any, newcomer: Any) -> None:
    lines: list[str] = []
    CopiedNodes(lines.append).check(known, newcomer, 0.0)
    assert not lines


def test_duplicate_is_logged_again_after_interval() -> None:
    lines: list[str] = []
    copies = CopiedNodes(lines.append)
    for now in (
        0.0,
        1.0,
        COPY_WARNING_INTERVAL - 1,
        COPY_WARNING_INTERVAL,
        COPY_WARNING_INTERVAL + 1,
    ):
        copies.check(KNOWN, COPY, now)
    assert len(lines) == 2
    for number in range(2 * COPY_WARNINGS_MAX):
        copies.check(KNOWN, node(1, name=f"c{number}"), COPY_WARNING_INTERVAL)
    assert len(copies._named_at) <= COPY_WARNINGS_MAX
