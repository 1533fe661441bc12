"""`swimnomad operator rpc` on real agents."""

import json
import subprocess
import sys

import pytest

from swimnomad.testing import running_cluster
from tests.cli.test_attach_local import run
from tests.containers.containers_support import wait_for

pytestmark = [pytest.mark.live, pytest.mark.long]


def test_reply_token_and_errors():
    with running_cluster(1, acl={}) as cluster:
        port = int(cluster.members("s1")[0].tags["port"])

        def rpc(*words, status=0):
            where = "--address", cluster.http_url(), "--port", str(port)
            return run("operator", "rpc", *where, *words, status=status)

        assert json.loads(rpc("Status.Leader")).endswith(f":{port}")
        assert "Permission denied" in rpc("Status.Members", status=1)
        (token,) = json.loads(rpc("ACL.ListTokens", "--token", cluster.token()))["Tokens"]
        assert token["Type"] == "management"
        assert "No path to region" in rpc("Status.Peers", '{"Region": "mars"}', status=1)
        assert "can't find method" in rpc("Status.Piers", status=1)
        assert "JSON object" in rpc("Status.Peers", "[]", status=2)
        assert "is a stream" in rpc("Agent.Monitor", status=2)
        port = 1
        assert "cannot connect" in rpc("Status.Peers", status=1)


def test_mutual_tls(tmp_path):
    command = [sys.executable, "-m", "swimnomad"]
    for words in ("tls ca create", "tls cert create --server"):
        subprocess.run([*command, *words.split()], cwd=tmp_path, check=True)
    ca, own = tmp_path / "nomad-agent-ca.pem", tmp_path / "global-server-nomad"
    tls = {"rpc": True, "ca_file": str(ca), "cert_file": f"{own}.pem", "key_file": f"{own}-key.pem"}
    (tmp_path / "tls.json").write_text(json.dumps({"tls": tls}))
    ping = "operator", "rpc", "Status.Ping"
    secure = "--address=https://127.67.0.1:4646", "--tls-server-name=server.global.nomad"
    files = f"--ca-cert={ca}", f"--client-cert={own}.pem", f"--client-key={own}-key.pem"
    flags = (
        "--server",
        "--bind=127.67.0.1",
        f"--config={tmp_path}/tls.json",
        f"--data-dir={tmp_path}/data",
    )
    with subprocess.Popen([*command, "agent", *flags]) as agent:
        try:
            wait_for("a reply", lambda: subprocess.call([*command, *ping, *secure, *files]) == 0)
            assert "TLS failed" in run(*ping, *secure, status=1)
            assert "require TLS" in run(*ping, "--address=http://127.67.0.1:4646", status=1)
        finally:
            agent.kill()
