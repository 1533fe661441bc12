"""Writes that arrive after an attached run has removed its data."""

import httpx
import pytest
import trio

from swimnomad.features.servers.history import AccessOutcome, TokenRequest
from swimnomad.features.servers.token_calls import ask_for_keys
from tests.containers.containers_support import ROOT, docker
from tests.containers.projects import project_up

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine"), pytest.mark.needs("consul")]
PUT = """
import http.client, sys
connection = http.client.HTTPConnection("127.0.0.1", 8500)
connection.request("PUT", sys.argv[1], sys.argv[2])
print(connection.getresponse().status)
"""


def test_consul_rejects_a_write_after_its_fence_is_removed(tmp_path):
    with project_up(tmp_path, ROOT / "examples" / "consul" / "compose.yaml") as project:
        project.wait_until_healthy(5, has_leader=True)
        server = project.containers()["server-1-1"]["Id"]

        def put(request):
            status = project.inside(
                server, "python3", "-c", PUT, request.url.path, request.content.decode()
            )
            return httpx.Response(int(status))

        async def create(name, fence):
            async with httpx.AsyncClient(transport=httpx.MockTransport(put)) as client:
                request = TokenRequest("create", name=name)
                answer = await ask_for_keys(client, "http://consul/v1/kv/run", request, fence=fence)
                return answer.outcome

        def kv(*words):
            return docker("exec", server, "consul", "kv", *words).split()

        assert trio.run(create, "a", "") == AccessOutcome.DONE
        assert trio.run(create, "b", "a") == AccessOutcome.DONE
        assert kv("get", "-recurse") == ["run/tokens/a:a", "run/tokens/b:b"]
        kv("delete", "-recurse", "run/")
        assert trio.run(create, "c", "a") == AccessOutcome.NOT_DONE
        assert kv("get", "-recurse") == []
