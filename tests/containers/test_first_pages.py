"""The tutorial, the Agent API page and the RPC page, on Compose and on a served cluster.

A shell block that starts with `# With Compose` or `# Without Docker` runs only there. Its output
must contain the text after each `# prints`, and the values of a JSON block that follows it.
"""

import json
import re
from functools import partial

import pytest

from tests.containers.containers_support import ROOT
from tests.containers.shipped_cluster import shipped_cluster
from tests.doc_examples import save_files
from tests.tools.served.gossip.test_real_peers import in_namespace

PAGES = ("tutorial.md", "reference/agent-api.md", "reference/rpc.md")
SEPARATOR = "-- end of block --"


def blocks_of(page, directory, skipped):
    """Save a page's Python files, and return its shell blocks, each with its JSON."""
    save_files(f"docs/{page}", directory)
    text = (ROOT / "docs" / page).read_text()
    blocks = re.findall(r"(?s)```sh\n(.*?)```(?:\n\n```json\n(.*?)```)?", text)
    return [block for block in blocks if not block[0].startswith(skipped)]


def contains(actual, shown):
    if isinstance(shown, dict):
        return all(key in actual and contains(actual[key], shown[key]) for key in shown)
    if isinstance(shown, list):
        return all(any(contains(item, one) for item in actual) for one in shown)
    return actual == shown


def without_addresses(text):
    return json.loads(re.sub(r"\d+(\.\d+){3}", "IP", text))


def check_pages(shell, directory, skipped):
    (start, *tutorial), api, rpc = (blocks_of(page, directory, skipped) for page in PAGES)
    blocks = [start, *api, *rpc, *tutorial]
    output = shell(f"echo '{SEPARATOR}'\n".join(commands for commands, _ in blocks))
    for (commands, shown), printed in zip(blocks, output.split(SEPARATOR), strict=True):
        for text in re.findall("# prints (.+)", commands):
            assert text in printed, commands
        if shown:
            assert contains(without_addresses(printed), without_addresses(shown)), (
                commands + printed
            )


@pytest.mark.containers
@pytest.mark.needs("engine", "curl", "jq")
def test_pages_on_compose(tmp_path):
    with shipped_cluster(tmp_path) as cluster:
        check_pages(cluster.shell, tmp_path, "# Without Docker")


@pytest.mark.live
@pytest.mark.long
@pytest.mark.needs("namespaces", "ip", "curl", "jq")
def test_pages_on_a_served_cluster(tmp_path):
    check_pages(partial(in_namespace, tmp_path), tmp_path, "# With Compose")
