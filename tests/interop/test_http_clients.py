"""The usual HTTP client of each language can query an agent by its name, beyond loopback."""

import subprocess
import sys

import pytest

from swimnomad import Cluster, checks

URL = "http://s1:4646/v1/agent/members"
CLIENTS = {
    "node": ("ask.mjs", f'process.exit((await fetch("{URL}")).ok ? 0 : 1);'),
    "java": (
        "Ask.java",
        f"""
        import java.net.URI;
        import java.net.http.*;

        public class Ask {{
            public static void main(String[] arguments) throws Exception {{
                var request = HttpRequest.newBuilder(URI.create("{URL}")).build();
                var body = HttpResponse.BodyHandlers.discarding();
                int modern = HttpClient.newHttpClient().send(request, body).statusCode();
                URI.create("{URL}").toURL().openStream().close();
                System.exit(modern == 200 ? 0 : 1);
            }}
        }}
        """,
    ),
    "go": (
        "ask.go",
        f"""
        package main

        import "net/http"

        func main() {{
            if response, err := http.Get("{URL}"); err != nil || response.StatusCode != 200 {{
                panic("no member list")
            }}
        }}
        """,
    ),
    "python": (
        "ask.py",
        "import httpx, requests, urllib.request\n"
        f"urllib.request.urlopen('{URL}')\n"
        f"requests.get('{URL}').raise_for_status()\n"
        f"httpx.get('{URL}').raise_for_status()\n",
    ),
}


def command_of(language, directory):
    """Write a language's client into a directory, and return its command."""
    name, source = CLIENTS[language]
    (directory / name).write_text(source)
    if language == "go":
        subprocess.run(["go", "build", "-o", "ask", name], cwd=directory, check=True)
        return [str(directory / "ask")]
    return [sys.executable if language == "python" else language, str(directory / name)]


@pytest.mark.needs("namespaces", "ip", "nft")
@pytest.mark.parametrize(
    "language",
    [
        "python",
        *(pytest.param(one, marks=pytest.mark.needs(one)) for one in ("node", "go", "java")),
    ],
)
def test_client_gets_the_member_list(language, tmp_path):
    program = {"command": command_of(language, tmp_path), "test": True, "env": {"no_proxy": "*"}}
    tool = {"programs": {"ask": program}, "kind": {"ask": ["client"]}}
    with Cluster(["s1", "client"], raft=True, on="hosts", **tool) as cluster:
        cluster.expect(checks.finished("client"), within="2m")
