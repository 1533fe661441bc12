"""Removal of the ACL tokens that an attached run has written."""

from types import SimpleNamespace

import httpx
import trio
import trio.testing

from swimnomad.clusters.written_data import remove_written


def test_token_that_a_server_still_held_is_removed():
    created_at = {"mine": 0, "run-early": 0, "run-late": 5}

    def serve(request):
        if request.method == "DELETE":
            del created_at[request.url.path.rpartition("/")[2]]
            return httpx.Response(200)
        names = [name for name, at in created_at.items() if at <= trio.current_time()]
        return httpx.Response(200, json=[{"Name": one, "AccessorID": one} for one in names])

    async def remove():
        async with httpx.AsyncClient(transport=httpx.MockTransport(serve)) as client:
            node = SimpleNamespace(
                client=client,
                program=SimpleNamespace(launcher=None),
                http_url="http://agent",
            )
            await remove_written([node], "run", after_faults=True)

    trio.run(remove, clock=trio.testing.MockClock(autojump_threshold=0))
    assert list(created_at) == ["mine"]
